package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// errStopped tells that a stopped partition may look again.
var errStopped = errors.New("ingestion stopped at an offset gap")

// gapRecheck is how often a stopped partition looks whether it may go on.
const gapRecheck = 10 * time.Second

// fellBehind handles an offset that the stream does not hold. By the table's
// policy the partition stops, or goes on behind the gap with a durable record of
// it. An offset beyond the stream's end (the stream was cut off) always stops it:
// going back would double rows. A stopped partition goes on when somebody says
// where.
func (c *consumer) fellBehind(ctx context.Context, out *ingest.OutOfRangeError) (done bool, err error) {
	c.closeReader()
	if c.seg.Partition == api.WritePartition {
		return c.lacksWrites(ctx, out)
	}
	def := c.rt.table() // a change from now on ends the stop
	if order := c.order(); order != nil {
		l, err := c.obey(ctx, order, out)
		if err != nil {
			c.refused = order.TimeMicros
			c.stop(ctx, def, fmt.Errorf("could not apply resumeConsumption?consumeFrom=%s: %w; %w", order.From, err, c.loss(out)))
			return false, errStopped
		}
		return c.goOn(ctx, l)
	}
	if out.Earliest > out.Wanted {
		if c.rowsFromPeers(ctx) {
			return true, nil
		}
		if err := c.confirmGap(ctx); err != nil {
			return false, err
		}
	}
	if out.Earliest <= out.Wanted || def.Config.OnGap != schema.GapResume {
		c.stop(ctx, def, c.loss(out))
		return false, errStopped
	}
	return c.goOn(ctx, &leap{from: out.Wanted, to: out.Earliest, missing: out.Missing, reason: out.Reason})
}

// goOn begins the next segment behind a leap.
func (c *consumer) goOn(ctx context.Context, l *leap) (done bool, err error) {
	c.srv.log.Error("resuming after gap", "table", c.table.Name, "partition", c.seg.Partition,
		"from", c.src.FormatOffset(l.from), "to", c.src.FormatOffset(l.to), "missing", l.missing)
	c.standsNoMore()
	return c.overTo(ctx, l, "gap")
}

// loss says what is wrong and which call helps.
func (c *consumer) loss(out *ingest.OutOfRangeError) error {
	call := "POST /tables/" + c.table.Name + "/resumeConsumption?consumeFrom="
	if out.Earliest <= out.Wanted {
		return fmt.Errorf("offset %s is beyond the end of the stream (%s) because the stream was truncated: use %slargest to continue with new records, or %ssmallest to re-ingest the whole stream", c.src.FormatOffset(out.Wanted), c.src.FormatOffset(out.Latest), call, call)
	}
	if out.Reason != "" {
		return fmt.Errorf("%s; use %ssmallest to resume after the gap", out.Reason, call)
	}
	missing := "an unknown number"
	if out.Missing >= 0 {
		missing = fmt.Sprint(out.Missing)
	}
	return fmt.Errorf(`records expired from the stream before they were consumed: requested offset %s, but the earliest is %s (%s missing); use %ssmallest to resume there, or set "alluvium.on.gap": "resume" in the table's streamConfigs to resume automatically`,
		c.src.FormatOffset(out.Wanted), c.src.FormatOffset(out.Earliest), missing, call)
}

// order returns what somebody asked for while this segment stood still, nil when
// it was done or could not be done.
func (c *consumer) order() *pb.PartitionResume {
	t := c.srv.view.State().Tables[c.table.ID]
	if t == nil {
		return nil
	}
	order := t.Partitions[c.seg.Partition].GetResume()
	if order.GetSegment() != c.seg.Name || order.GetTimeMicros() == c.refused {
		return nil
	}
	return order
}

// obey returns the leap to where somebody wants the partition to go on.
func (c *consumer) obey(ctx context.Context, order *pb.PartitionResume, out *ingest.OutOfRangeError) (*leap, error) {
	l := &leap{from: out.Wanted, to: out.Earliest, missing: out.Missing, reason: "skipped by resumeConsumption?consumeFrom=" + order.From}
	cut := out.Earliest <= out.Wanted
	switch order.From {
	case schema.ResumeLast:
		if cut {
			return nil, errors.New("the stream ends before the last consumed record")
		}
		return l, nil
	case "smallest":
		l.anew, l.stream = cut, c.seg.Stream // read again: a generation of its own
		return l, nil
	}
	start, err := startOf(&schema.StreamConfig{Start: order.From})
	if err != nil {
		return nil, err
	}
	if l.to, err = c.src.Resolve(ctx, c.seg.Partition, start); err != nil {
		return nil, err
	}
	if l.to < out.Earliest {
		return nil, fmt.Errorf("the requested position is no longer available: the stream begins at %s", c.src.FormatOffset(out.Earliest))
	}
	l.anew, l.stream = cut, c.seg.Stream
	l.missing = -1
	if !cut {
		l.missing = c.src.Distance(l.from, l.to)
	}
	return l, nil
}

// stop shows why the partition stands still and waits until it may look again:
// after a while, when the table's definition is no longer def, or when somebody
// says how to go on.
func (c *consumer) stop(ctx context.Context, def *schema.Table, why error) {
	if ctx.Err() != nil { // the cancellation interrupted the search for the rows, so they may not be lost
		return
	}
	if !c.stopped {
		c.srv.log.Error("partition stopped", "table", c.table.Name, "partition", c.seg.Partition, "err", why)
	}
	c.stopped = true
	c.release() // the loss is shown; what is there can be asked
	c.endRefill()
	c.level()
	c.setState(consumerStoppedGap, why)
	c.srv.health.set(c.gapKey(), "stopped: "+why.Error())
	if c.tell(ctx, why.Error()) {
		c.healthy, c.toldAt = false, time.Time{} // to be told as soon as it is read again
	}
	for end := time.Now().Add(gapRecheck); time.Now().Before(end) && ctx.Err() == nil; {
		if c.fixed.Load() != nil || c.rt.table() != def || c.order() != nil || c.askedToEnd() {
			return
		}
		c.pause(ctx, 250*time.Millisecond)
	}
}

// standsNoMore takes a stop out of health. That is before the next consumer of the
// partition begins, which may stop as well.
func (c *consumer) standsNoMore() {
	if c.stopped {
		c.stopped = false
		c.srv.health.drop(c.gapKey())
	}
}

// reads notes that the partition is read. It is called for every batch.
func (c *consumer) reads(ctx context.Context) {
	c.standsNoMore()
	if !c.healthy && time.Since(c.toldAt) > gapRecheck {
		c.healthy = c.tell(ctx, "") && !c.othersStop()
	}
}

// othersStop tells whether the partition is known to stand still at another replica. What
// this one says does not end that, unless the other one is gone.
func (c *consumer) othersStop() bool {
	t := c.srv.view.State().Tables[c.table.ID]
	by := ""
	if t != nil {
		by = t.Partitions[c.seg.Partition].GetStop().GetInstance()
	}
	return by != "" && by != c.srv.cfg.Instance.Id
}

// tell lets the whole cluster know why the partition stands still, "" when it
// does not. What the state has already is not told again.
func (c *consumer) tell(ctx context.Context, why string) bool {
	t := c.srv.view.State().Tables[c.table.ID]
	if t == nil || !c.toldStop && t.Partitions[c.seg.Partition].GetStop().GetReason() == why {
		return t != nil
	}
	c.toldAt = time.Now()
	tctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	_, err := c.srv.cfg.Controller.StopPartition(tctx, &pb.StopPartitionRequest{
		ProtocolVersion: api.ProtocolVersion, InstanceId: c.srv.cfg.Instance.Id, Segment: c.seg.Name, Reason: why,
	})
	if err != nil {
		c.srv.log.Warn("could not report partition status to the controller", "table", c.table.Name, "partition", c.seg.Partition, "err", err)
		return false
	}
	c.toldStop = why != ""
	return true
}

func (c *consumer) gapKey() string {
	return fmt.Sprintf("table %s partition %d", c.table.Name, c.seg.Partition)
}
