package simulation

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var (
	failurePattern = regexp.MustCompile(`VIOLATION: |^\w+\.go:\d+: |^panic: |^fatal error: |^watchdog: `)
	eventPattern   = regexp.MustCompile(`^[\d:.]+ (round with|inject|heal|converged|lose every machine)`)
)

// summarizeFailure reduces the output of a failed seed to one line: the first violation or fatal
// message, and the preceding events of its round. It falls back to the first line of the output.
func summarizeFailure(output string) string {
	lines := strings.Split(output, "\n")
	message := lines[0]
	var events []string
	for _, line := range lines {
		line = strings.TrimSpace(line)
		if failurePattern.MatchString(line) {
			message = line
			break
		}
		switch event := eventPattern.FindStringSubmatch(line); {
		case event == nil:
		case event[1] == "round with":
			events = nil
		default:
			events = append(events, line)
		}
	}
	return fmt.Sprintf("%.600s [%s]", message, strings.Join(events, "; "))
}

func TestSummarizeFailure(t *testing.T) {
	const history = "signal: killed\n00:01 inject server-0: drain\n00:02 round with busy workload bank\n00:03 inject server-1: pause\n"
	for ending, want := range map[string]string{
		"00:04 VIOLATION: first\n00:05 heal   server-1: pause\n00:06 VIOLATION: second": "00:04 VIOLATION: first",
		"    simulation_test.go:1: no convergence\nFAIL":                                "simulation_test.go:1: no convergence",
		"panic: nil map\n\ngoroutine 1":                                                 "panic: nil map",
		"":                                                                              "signal: killed",
	} {
		want += " [00:03 inject server-1: pause]"
		if got := summarizeFailure(history + ending); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
