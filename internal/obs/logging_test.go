package obs

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangingLogDropsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		log, began := newLogger(w, "text"), time.Now()
		for range 4 {
			log.Error("first")
		}
		if took := time.Since(began); took != logWriteTimeout {
			t.Errorf("logging took %v", took)
		}
		lines := bufio.NewScanner(r)
		expect := func(want string) {
			t.Helper()
			if lines.Scan(); !strings.Contains(lines.Text(), want) {
				t.Errorf("got %q, want %q", lines.Text(), want)
			}
			synctest.Wait()
		}
		expect("msg=first")
		go log.Error("second")
		expect("records=3")
		expect("msg=second")
	})
}

func TestLogLimitsEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		log := newLogger(&out, "text")
		for range 2 {
			out.Reset()
			for i := range maxClientRecords + 10 {
				log.With("role", "broker").Error("failed", "user", "ann")
				log.Error("handshake", "remote", i)
				log.Error("sealed")
			}
			log.Error("failed", "user", "bob")
			log.Error("slow", "user", "ann")
			for text, want := range map[string]int{
				"msg=failed role=broker user=ann": maxClientRecords, "message=failed user=ann": 1, "msg=handshake": maxClientRecords,
				"msg=sealed": maxClientRecords + 10, "user=bob": 1, "msg=slow": 1,
			} {
				if got := strings.Count(out.String(), text); got != want {
					t.Errorf("%d records with %s, want %d", got, text, want)
				}
			}
			time.Sleep(logWindow)
		}
	})
}
