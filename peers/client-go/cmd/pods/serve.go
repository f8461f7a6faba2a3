package main

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"informer.test/peers/client-go/side"
)

const (
	listVersion = 90_000_000
	// A prime, so that consecutive events are for distinct Pods that lie far apart.
	stride     = 7919
	bufferSize = 128 << 10
)

type encoding struct {
	contentType     string
	frame           func(eventType string, pod *corev1.Pod) []byte
	added, modified func(n int) []byte
}

type server struct {
	objects, events int
	protobuf, json  encoding
	trigger         chan struct{}
}

// serve prepares all bytes before it listens. Without events it encodes on demand instead, so any number of Pods fits in memory.
func serve(c *cluster, events int) {
	prepare := func(count int, encode func(int) []byte) func(int) []byte {
		if events == 0 {
			return encode
		}
		frames := make([][]byte, count)
		for n := range frames {
			frames[n] = encode(n)
		}
		return func(n int) []byte { return frames[n] }
	}
	encode := func(contentType string, frame func(string, *corev1.Pod) []byte) encoding {
		added := prepare(c.size(), func(n int) []byte { return frame("ADDED", c.pod(n, 1+n)) })
		modified := prepare(events, func(n int) []byte { return frame("MODIFIED", c.pod(n*stride%c.size(), listVersion+1+n)) })
		return encoding{contentType, frame, added, modified}
	}
	s := server{c.size(), events, encode(runtime.ContentTypeProtobuf+";stream=watch", protobufFrame),
		encode(runtime.ContentTypeJSON, jsonFrame), make(chan struct{})}
	http.HandleFunc("GET /api/v1/pods", s.pods)
	http.HandleFunc("POST /events", func(w http.ResponseWriter, _ *http.Request) {
		select {
		case s.trigger <- struct{}{}:
		case <-time.After(10 * time.Second):
			http.Error(w, "no watch is open", http.StatusConflict)
		}
	})
	const samples = 1000
	sampled := 0
	for n := range samples {
		sampled += len(s.jsonItem(n * c.size() / samples))
	}
	listener := side.Must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("listening", listener.Addr(), sampled/samples*c.size())
	go http.Serve(listener, nil)
	io.Copy(io.Discard, os.Stdin)
}

func (s *server) pods(w http.ResponseWriter, r *http.Request) {
	query, out := r.URL.Query(), bufio.NewWriterSize(w, bufferSize)
	if !query.Has("watch") {
		w.Header().Set("Content-Type", runtime.ContentTypeJSON)
		from, _ := strconv.Atoi(query.Get("continue"))
		s.page(out, from, side.Must(strconv.Atoi(query.Get("limit"))))
		return
	}
	format := s.json
	if strings.HasPrefix(r.Header.Get("Accept"), runtime.ContentTypeProtobuf) {
		format = s.protobuf
	}
	w.Header().Set("Content-Type", format.contentType)
	if query.Get("sendInitialEvents") == "true" {
		for n := range s.objects {
			out.Write(format.added(n))
		}
		end := metav1.ObjectMeta{ResourceVersion: strconv.Itoa(listVersion), Annotations: map[string]string{metav1.InitialEventsAnnotationKey: "true"}}
		out.Write(format.frame("BOOKMARK", &corev1.Pod{TypeMeta: podType, ObjectMeta: end}))
	}
	for {
		out.Flush()
		w.(http.Flusher).Flush()
		select {
		case <-s.trigger:
			for n := range s.events {
				out.Write(format.modified(n))
			}
		case <-r.Context().Done():
			return
		}
	}
}

// page writes JSON only: kube-runtime is the one client that does not use a streaming list by default.
func (s *server) page(out *bufio.Writer, from, limit int) {
	to, token := min(from+limit, s.objects), ""
	if to < s.objects {
		token = strconv.Itoa(to)
	}
	fmt.Fprintf(out, `{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"%d","continue":%q},"items":[`, listVersion, token)
	for n := from; n < to; n++ {
		if n > from {
			out.WriteByte(',')
		}
		out.Write(s.jsonItem(n))
	}
	out.WriteString("]}")
	out.Flush()
}

func (s *server) jsonItem(n int) []byte {
	frame := s.json.added(n)
	return frame[len(`{"type":"ADDED","object":`) : len(frame)-len("}\n")]
}

func jsonFrame(eventType string, pod *corev1.Pod) []byte {
	return fmt.Appendf(nil, "{\"type\":%q,\"object\":%s}\n", eventType, side.Must(json.Marshal(pod)))
}

func protobufFrame(eventType string, pod *corev1.Pod) []byte {
	event := metav1.WatchEvent{Type: eventType, Object: runtime.RawExtension{Raw: envelope(side.Must(pod.Marshal()))}}
	return append(binary.BigEndian.AppendUint32(nil, uint32(event.Size())), side.Must(event.Marshal())...)
}
