package scatter

import (
	"fmt"
	"io"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
)

// scattered holds the rows of a plan.Scatter for a gatherRun. The broker sends each part to one server, which
// passes it on like the output of a stage. The broker therefore sends each row once, even for a broadcast, and
// needs no streams to the receivers.
type scattered struct {
	parts []*io.SectionReader
	to    *target
}

// relayOf returns the index in r.servers of the server that passes a part on.
func (r *gatherRun) relayOf(part int) int {
	return int((r.number + uint64(part)) % uint64(len(r.servers)))
}

// partsFor counts the parts of s that may have rows for a receiver.
func (r *gatherRun) partsFor(s *scattered, receiver int) (n int) {
	for part := range s.parts {
		if s.to.by.Mode != plan.Local || r.relayOf(part) == receiver {
			n++
		}
	}
	return n
}

// runScattered sends one part after another, so that only one is in flight.
func (r *gatherRun) runScattered(s *scattered) {
	for part, encoded := range s.parts {
		rows, server := &plan.EncodedRows{Data: make([]byte, encoded.Size()), Out: s.to.by.Out}, r.relayOf(part)
		if _, err := encoded.ReadAt(rows.Data, 0); err != nil {
			r.fail("", err, false)
			return
		}
		f, send := r.r.baseFragment(r.ctx, r.st), s.to.send(r.ctx)
		if s.to.by.Mode == plan.Local {
			send.To = send.To[server : server+1]
		}
		f.Stage = &plan.Stage{ID: fmt.Sprintf("%s.%d.%d", s.to.stage.at[server].Stage, send.Port, part), Root: rows}
		f.Sends = []*plan.Send{send}
		if _, err := r.execute(r.servers[server], f, ignoreReady); err != nil {
			return
		}
	}
}

// ignoreReady receives the only batch of a stage without inputs, which signals that the stage has started.
func ignoreReady(*column.Batch) error { return nil }
