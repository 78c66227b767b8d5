package report

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/internal/simd"
)

// WriteAll writes text to w.
func WriteAll(w io.Writer, text []byte) error {
	_, err := w.Write(text)
	return err
}

// Machine describes the date and hardware of a run.
func Machine() string {
	return fmt.Sprintf("%s, %d cores (%s, kernels: %s)%s", time.Now().UTC().Format(time.DateOnly), runtime.NumCPU(), simd.Processor(), simd.Summary(), busy())
}

// busy returns a warning if the load average is high enough to distort timings.
func busy() string {
	raw, err := os.ReadFile("/proc/loadavg")
	var load float64
	if _, e := fmt.Sscan(string(raw), &load); err != nil || e != nil || load < float64(runtime.NumCPU()+1) {
		return ""
	}
	return fmt.Sprintf(", busy with other work (load average %.1f)", load)
}

// Number formats a table cell. ok is false for a missing value.
func Number(v float64, ok bool) string {
	if !ok {
		return "–"
	}
	return fmt.Sprintf("%.2f", v)
}

// WithCommas rounds a non-negative number to an integer with thousands separators.
func WithCommas(v float64) string {
	text := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
