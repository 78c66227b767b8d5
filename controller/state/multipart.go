package state

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// commandParts holds the parts of unfinished multipart commands.
//
// A large log entry blocks all others while it is written and replicated. Large commands are
// therefore split into parts that interleave with other entries, and a final small entry applies
// them atomically.
type commandParts struct {
	byKey sortedMap[*pb.CommandPart] // parts received so far, by command key and part number
}

// partTTL is the age at which the parts of an unfinished command count as abandoned.
const partTTL = time.Hour

func partKey(key string, number uint32) string { return key + "/" + key32(number) }

// Put stores a part and drops abandoned parts.
func (ps *commandParts) Put(e logEntry, c *pb.CommandPart) error {
	if c.Key == "" {
		return apierr.Invalid("a part of a multipart Raft command does not identify the command that it belongs to")
	}
	ps.drop(func(p *pb.CommandPart) bool { return e.Command.TimeMicros-p.TimeMicros > partTTL.Microseconds() })
	ps.byKey.Set(partKey(c.Key, c.Number), &pb.CommandPart{Key: c.Key, Number: c.Number, Data: c.Data, TimeMicros: e.Command.TimeMicros})
	return nil
}

func (ps *commandParts) drop(which func(*pb.CommandPart) bool) {
	for key, p := range entriesWithPrefix(ps.byKey, "") {
		if which(p) {
			ps.byKey.Delete(key)
		}
	}
}

// Join reassembles a command and drops its parts. It returns nil if c only discards the parts.
func (ps *commandParts) Join(e logEntry, c *pb.JoinParts) (*pb.Command, error) {
	var raw []byte
	for n := range c.Parts {
		p, ok := ps.byKey.Get(partKey(c.Key, n))
		if !ok {
			return nil, apierr.Conflict("part %d of %d of a multipart command is missing: retry the request", n+1, c.Parts)
		}
		raw = append(raw, p.Data...)
	}
	ps.drop(func(p *pb.CommandPart) bool { return p.Key == c.Key })
	if c.Parts == 0 {
		return nil, nil
	}
	whole, outer := &pb.Command{}, e.Command
	if proto.Unmarshal(raw, whole) != nil || whole.GetJoinParts() != nil || whole.Version > outer.Version {
		return nil, apierr.Invalid("could not reassemble a multipart command from its parts")
	}
	if len(c.Secrets) > 0 {
		MapSecrets(whole, func(reference string) string { return c.Secrets[reference] })
	}
	whole.User, whole.TimeMicros = outer.User, outer.TimeMicros
	return whole, nil
}

// Snapshot emits the snapshot records in a deterministic order.
func (ps *commandParts) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for p := range valuesWithPrefix(ps.byKey, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Part{Part: p}})
	}
}

// Restore loads a record that Snapshot emitted.
func (ps *commandParts) Restore(v *pb.CommandPart) {
	ps.byKey.Set(partKey(v.GetKey(), v.GetNumber()), v)
}
