// Command quantities is the oracle of the test of Quantity. For each line "A B" it prints what apimachinery makes of them:
// A, A+B, A-B, and their comparison.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

func main() {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		first, second, _ := strings.Cut(lines.Text(), " ")
		fmt.Println(describe(first, second))
	}
}

func describe(first, second string) string {
	a, errA := resource.ParseQuantity(first)
	b, errB := resource.ParseQuantity(second)
	if errA != nil || errB != nil {
		return "invalid"
	}
	sum, difference := a.DeepCopy(), a.DeepCopy()
	sum.Add(b)
	difference.Sub(b)
	// String would return the spelling that was parsed, if the parser has taken that for canonical.
	number, suffix := a.CanonicalizeBytes(nil)
	return fmt.Sprintf("%s%s %s %s %d", number, suffix, sum.String(), difference.String(), a.Cmp(b))
}
