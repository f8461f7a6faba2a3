package main

import (
	"bufio"
	"fmt"
	"hash/fnv"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"informer.test/peers/client-go/side"
)

// proxy keeps the latest snapshot, and responds to the commands that checks/peers/bench/src/join.rs describes.
type proxy struct {
	sync.Mutex
	meter    side.Meter
	snapshot snapshot
	// The number of the Service whose change comes next.
	nextChange int
	seenAt     []float64
}

func (p *proxy) serve() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		p.Lock()
		switch lines.Text() {
		case "report":
			side.Print(map[string]any{"cpu_s": p.meter.CPU().Seconds(), "seen_at": append([]float64{}, p.seenAt...)})
			p.seenAt = nil
		case "digest":
			fmt.Println(p.snapshot.digest())
		default:
			log.Fatalf("unknown command %q", lines.Text())
		}
		p.Unlock()
	}
}

func (p *proxy) receive(latest snapshot) {
	p.Lock()
	defer p.Unlock()
	now := side.UnixSeconds(time.Now())
	if p.snapshot == nil {
		fmt.Println(len(latest), "hosts")
	}
	for ; latest.hasChanged(p.nextChange); p.nextChange++ {
		p.seenAt = append(p.seenAt, now)
	}
	p.snapshot = latest
}

func (s snapshot) hasChanged(service int) bool {
	host := s[fmt.Sprintf("app-%d.example.com", service)]
	if host == nil {
		return false
	}
	for _, endpoints := range host.paths {
		for _, endpoint := range endpoints {
			if strings.HasPrefix(endpoint.address, "172.") {
				return true
			}
		}
	}
	return false
}

func (s snapshot) digest() string {
	var certificates, endpoints int
	var sum uint64
	hash := fnv.New64a()
	add := func(format string, parts ...any) {
		hash.Reset()
		fmt.Fprintf(hash, format, parts...)
		sum += hash.Sum64()
	}
	for name, host := range s {
		add("%s", name)
		if host.chain != nil {
			certificates++
			add("%s %s %s", name, host.chain, host.privateKey)
		}
		for path, addresses := range host.paths {
			add("%s %s", name, path)
			for _, endpoint := range addresses {
				endpoints++
				add("%s %s %s %d", name, path, endpoint.address, endpoint.port)
			}
		}
	}
	return fmt.Sprintf("%d hosts, %d certificates, %d endpoints, hash %016x", len(s), certificates, endpoints, sum)
}
