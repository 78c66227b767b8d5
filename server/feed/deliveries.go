package feed

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// deliveryAssembler turns the records of all partitions into one unit per delivery. It aligns markers like the
// barriers in Carbone et al., "Lightweight Asynchronous Snapshots for Distributed Dataflows", 2015: a reader
// stops at its marker until the other partitions have reached theirs. The other readers never wait for memory
// that only a commit would free, because the assembler spills their rows.
//
// If the markers differ, some partition has lost or repeated one. The partitions at the oldest marker then read
// on, and the unit grows until all partitions agree again.
type deliveryAssembler struct {
	f     *feeder
	parts chan deliveryPart

	// The fields below are owned by run.
	shares   map[uint32]*share // by partition; only those with records that are not in unit
	unit     *microBatch
	previous string // ID of the latest marker that some partitions have passed
}

// deliveryPart is a part with the reader that has sent it.
type deliveryPart struct {
	*feedPart
	from   ingest.Partition
	resume chan struct{} // if the part is a marker, the reader waits until this channel is closed
}

// share holds the records of one partition, up to its next marker.
type share struct {
	rows      *microBatch
	firstSent time.Time    // timestamp of the first record
	last      deliveryPart // the latest part
	arrived   time.Time    // when last arrived
}

// followsMarker reports whether a marker directly precedes the share.
func (s *share) followsMarker() bool { return s.rows.ranges[0].From.AfterMarker }

// isWhole reports whether the share is known to lack no record since the previous delivery.
func (s *share) isWhole() bool {
	r := s.rows.ranges[0]
	startsPartition := r.From.OffsetText == "0" || r.From.Moves == 0 && slices.ContainsFunc(s.last.from.Parents, func(id uint32) bool {
		return committedPositions(s.rows.f.state())[id] != nil
	})
	return len(r.Gaps) == 0 && (s.followsMarker() || startsPartition)
}

// add passes a part to the assembler. If it is a marker, add waits until the partition may be read further.
func (d *deliveryAssembler) add(ctx context.Context, from ingest.Partition, p *feedPart) error {
	resume := make(chan struct{})
	err := send(ctx, d.parts, deliveryPart{p, from, resume})
	if err == nil && p.marker != nil {
		_, err = receive(ctx, resume)
	}
	return err
}

// run submits deliveries until the session ends.
func (d *deliveryAssembler) run() error {
	for {
		var recheck <-chan time.Time
		if d.oldestMarker() != nil {
			recheck = time.After(d.f.svc.ElectionInterval / 4)
		}
		select {
		case p := <-d.parts:
			if err := d.store(p); err != nil {
				return err
			}
		case <-recheck:
		case <-d.f.ctx.Done():
			return nil
		}
		if err := d.align(); err != nil {
			return err
		}
	}
}

// store adds a part to the share of its partition.
func (d *deliveryAssembler) store(p deliveryPart) error {
	s := d.shares[p.from.ID]
	if s == nil {
		s = &share{rows: &microBatch{f: d.f}}
		d.shares[p.from.ID] = s
	}
	s.rows.add(p.feedPart)
	s.firstSent, s.last, s.arrived = cmp.Or(s.firstSent, p.firstSent), p, time.Now()
	if at := p.advances[0].to; at.Done { // the delivery continues in the child partitions
		d.f.ended.Store(at.Partition, at)
		if err := d.collect(s); err != nil || d.unit.rows > 0 || d.unit.incomplete != "" {
			return err
		}
		return d.submit() // otherwise the partition could expire before the next delivery commits its end
	}
	total, largest := d.unit.bytes, d.unit
	for _, s := range d.shares {
		if total += s.rows.bytes; s.rows.bytes > largest.bytes {
			largest = s.rows
		}
	}
	if !d.f.fillsBuffer(total) {
		return nil
	}
	return largest.spill()
}

// oldestMarker returns the share whose marker was sent first, or nil if no share has a marker.
func (d *deliveryAssembler) oldestMarker() (oldest *share) {
	for _, s := range d.shares {
		if m := s.last.marker; m != nil && (oldest == nil || cmp.Or(m.sent.Compare(oldest.last.marker.sent), cmp.Compare(m.id, oldest.last.marker.id)) < 0) {
			oldest = s
		}
	}
	return oldest
}

// align lets the partitions pass the oldest marker once every partition is at a marker, or the marker has
// timed out. It submits the unit if all partitions agree.
func (d *deliveryAssembler) align() error {
	oldest := d.oldestMarker()
	if oldest == nil {
		return nil
	}
	m := oldest.last.marker
	var marked []*share
	for _, id := range slices.Sorted(maps.Keys(d.shares)) {
		if s := d.shares[id]; s.last.marker != nil && s.last.marker.id == m.id {
			marked = append(marked, s)
		}
	}
	missing, reading, err := d.missingPartitions(marked, time.Now().Add(-d.f.feed.DiscoveryInterval))
	if err == nil && !reading { // a partition may have been added while the delivery was being sent
		missing, reading, err = d.missingPartitions(marked, time.Now())
	}
	if err != nil {
		return err
	}
	timeout := d.f.table.Config.Stream.Commits.Time
	if reading && (timeout == 0 || time.Since(oldest.arrived) < timeout) {
		d.f.waits.update(waitForMarker, fmt.Errorf("delivery %q is waiting for its marker in these partitions: %s", m.id, strings.Join(missing, ", ")))
		return nil
	}
	d.f.waits.end(waitForMarker)
	earlier := d.unit.marker.claim
	if d.unit.marker, d.unit.end = *m, marked[0].last.marker.at; d.unit.incomplete != "" {
		d.unit.marker.claim = cmp.Or(m.claim, earlier) // so that an ignored claim is reported
		// A share that has lost a marker has older rows, whose keys may be in other partitions by now.
		slices.SortStableFunc(marked, func(a, b *share) int { return a.firstSent.Compare(b.firstSent) })
	}
	for _, s := range marked {
		if s.last.marker.claim != m.claim {
			d.unit.marker.claim, d.unit.incomplete = cmp.Or(m.claim, s.last.marker.claim), "its markers differ"
		}
		if err := d.collect(s); err != nil {
			return err
		}
		close(s.last.resume)
	}
	repeated := m.id == d.previous && d.unit.rows == 0
	if d.previous = m.id; len(missing) > 0 && !repeated {
		d.unit.incomplete = fmt.Sprintf("marker %q is missing in these partitions: %s", m.id, strings.Join(missing, ", "))
	}
	if len(missing) > 0 && timeout == 0 {
		return nil
	}
	return d.submit()
}

// missingPartitions returns the names of the partitions that should be at the same marker as the given shares,
// but are not. reading is true if one of them has not reached any marker.
func (d *deliveryAssembler) missingPartitions(marked []*share, listedAfter time.Time) (missing []string, reading bool, err error) {
	newest := slices.MaxFunc(marked, func(a, b *share) int { return a.last.marker.sent.Compare(b.last.marker.sent) })
	sent := newest.last.marker.sent
	parts, err := d.f.feed.Stream.PartitionsAsOf(d.f.ctx, listedAfter)
	if err != nil {
		return nil, false, fmt.Errorf("could not list stream partitions: %w", err)
	}
	if r := cmp.Or(d.unit.rangeOf(newest.last.from.ID), newest.rows.ranges[0]); !r.From.AfterMarker {
		// No delivery has been complete without the other partitions, so their producer may just be slow.
		sent = sent.Add(maxClockSkew)
	}
	positions, open := d.f.positions(d.f.state()), map[uint32]bool{}
	for _, p := range parts {
		if open[p.ID] = positions[p.ID] == nil || !fullyCommitted(p, positions[p.ID]); positions[p.ID] == nil {
			d.f.feed.Stream.RequestDiscovery()
		}
	}
	for _, p := range parts {
		switch s := d.shares[p.ID]; {
		case !open[p.ID] || slices.Contains(marked, s):
		case slices.ContainsFunc(p.Parents, func(id uint32) bool { return open[id] }): // its records follow its parent's marker
		case s == nil || s.last.marker == nil:
			missing, reading = append(missing, p.Name), true
		case len(p.Parents) == 0 && !s.followsMarker() && s.isWhole() && s.firstSent.After(sent): // it was added later
		default:
			missing = append(missing, p.Name)
		}
	}
	return missing, reading, nil
}

// collect moves a share to the unit.
func (d *deliveryAssembler) collect(s *share) error {
	if from := s.last.from; !s.isWhole() {
		d.unit.incomplete = fmt.Sprintf("records of partition %s may have been skipped", from.Name)
	} else if s.rows.rejected.Count > 0 {
		d.unit.incomplete = fmt.Sprintf("records of partition %s were rejected", from.Name)
	}
	if len(s.rows.staged) > 0 {
		if err := d.unit.spill(); err != nil {
			return err
		}
	}
	delete(d.shares, s.last.from.ID)
	d.unit.merge(s.rows)
	return nil
}

func (d *deliveryAssembler) submit() error {
	taken, err := d.f.submit(d.f.ctx, d.unit)
	if taken {
		d.unit = &microBatch{f: d.f}
	} else if err == nil {
		d.unit.incomplete = "it shares a commit with the previous delivery"
	}
	return err
}
