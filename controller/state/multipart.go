package state

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// A large log entry blocks all others while it is written and replicated. Large commands are
// therefore split into parts that interleave with other entries, and a final small entry applies
// them atomically.

// partTTL is the age at which the parts of an unfinished command count as abandoned.
const partTTL = time.Hour

func partKey(key string, number uint32) string { return key + "/" + tableKey(number) }

func (t *tx) putPart(c *pb.CommandPart) error {
	if c.Key == "" {
		return invalid("a part of a multipart command has no key")
	}
	t.dropCommandParts(func(p *pb.CommandPart) bool { return t.cmd.TimeMicros-p.TimeMicros > partTTL.Microseconds() })
	t.parts.set(partKey(c.Key, c.Number), &pb.CommandPart{Key: c.Key, Number: c.Number, Data: c.Data, TimeMicros: t.cmd.TimeMicros})
	return nil
}

func (t *tx) dropCommandParts(which func(*pb.CommandPart) bool) {
	for key, p := range t.parts.all("") {
		if which(p) {
			t.parts.delete(key)
		}
	}
}

// joinParts reassembles and applies a multipart command. If it is rejected, the rollback also keeps
// the parts.
func (t *tx) joinParts(c *pb.JoinParts) (proto.Message, error) {
	var raw []byte
	for n := range c.Parts {
		p, ok := t.parts.get(partKey(c.Key, n))
		if !ok {
			return nil, conflict("part %d of %d of a multipart command is missing: retry the request", n+1, c.Parts)
		}
		raw = append(raw, p.Data...)
	}
	t.dropCommandParts(func(p *pb.CommandPart) bool { return p.Key == c.Key })
	if c.Parts == 0 {
		return nil, nil
	}
	whole, outer := &pb.Command{}, t.cmd
	if proto.Unmarshal(raw, whole) != nil || whole.GetJoinParts() != nil || whole.Version > outer.Version {
		return nil, invalid("could not reassemble a multipart command from its parts")
	}
	whole.User, whole.TimeMicros = outer.User, outer.TimeMicros
	t.cmd = whole
	defer func() { t.cmd = outer }()
	return t.run(whole)
}
