package loadcmd

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/server/load"
)

// progress displays the progress of a load: a bar on a terminal, and periodic lines otherwise. It
// is safe for concurrent use.
type progress struct {
	w        io.Writer
	terminal bool
	interval time.Duration
	start    time.Time

	mu    sync.Mutex // guards the fields below
	last  time.Time
	width int // width in runes of the bar that is on screen
	state load.Progress
	note  string
}

const (
	barPeriod  = 100 * time.Millisecond
	linePeriod = 10 * time.Second
)

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, interval: linePeriod, start: time.Now()}
	if f, ok := w.(*os.File); ok {
		st, err := f.Stat()
		p.terminal = err == nil && st.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
	}
	if p.terminal {
		p.interval = barPeriod
	} else {
		p.last = p.start // print nothing for a short load
	}
	return p
}

// update records the load's progress and redraws at most once per interval.
func (p *progress) update(s load.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state = s
	if now := time.Now(); now.Sub(p.last) >= p.interval {
		p.last = now
		p.draw()
	}
}

func (p *progress) committing() { p.setNote("waiting for servers to load the segments") }

func (p *progress) retrying(err error) { p.setNote("retrying: " + err.Error()) }

func (p *progress) setNote(note string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.note != note
	p.note = note
	if p.terminal || changed {
		p.draw()
	}
}

// end erases the progress bar.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.width > 0 {
		fmt.Fprintf(p.w, "\r%s\r", strings.Repeat(" ", p.width))
		p.width = 0
	}
}

func (p *progress) draw() {
	text := p.text(time.Since(p.start))
	if !p.terminal {
		fmt.Fprintln(p.w, text)
		return
	}
	const most = 118
	if r := []rune(text); len(r) > most {
		text = string(r[:most]) + "…"
	}
	width := len([]rune(text))
	fmt.Fprintf(p.w, "\r%s%s", text, strings.Repeat(" ", max(p.width-width, 0)))
	p.width = width
}

// text formats the progress line, given the elapsed time.
func (p *progress) text(took time.Duration) string {
	s := &p.state
	done := fractionDone(s)
	var b strings.Builder
	if p.terminal {
		const width = 24
		full := int(done * width)
		fmt.Fprintf(&b, "[%s%s] ", strings.Repeat("=", full), strings.Repeat(" ", width-full))
	}
	fmt.Fprintf(&b, "%3.0f%%  %s  %s of %s  ", 100*done, cli.CountOf(s.Rows, "row"), cli.FormatBytes(s.Bytes), cli.FormatBytes(s.TotalBytes))
	if s.TotalSegments > 0 {
		fmt.Fprintf(&b, "%d/%s", s.Segments, plural.Count(s.TotalSegments, "segment"))
	} else {
		b.WriteString(plural.Count(s.Segments, "segment"))
	}
	fmt.Fprintf(&b, "  %s rows/s", cli.FormatCount(int64(float64(s.Rows)/max(took.Seconds(), 1e-3))))
	if p.note != "" {
		b.WriteString("  " + p.note)
	}
	return b.String()
}

// fractionDone returns the completed fraction of the load, from 0 to 1.
func fractionDone(s *load.Progress) float64 {
	switch {
	case s.TotalRows > 0:
		return min(float64(s.Rows)/float64(s.TotalRows), 1)
	case s.TotalBytes > 0:
		return min(float64(s.Bytes)/float64(s.TotalBytes), 1)
	}
	return 0
}
