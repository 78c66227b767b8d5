package obs

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestHangingLogDropsRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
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
