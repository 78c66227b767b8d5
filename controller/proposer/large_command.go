package proposer

import (
	"context"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

const (
	// partBytes is the chunk size for large commands.
	partBytes = 4 << 20
	// joinTimeout limits the wait for a chunked command, which may create a million segments.
	joinTimeout = 5 * time.Minute
)

// ProposeLarge proposes a command that may exceed one log entry, in chunks if necessary. The
// leader's hooks do not see the contents of a chunked command.
func (p *Proposer) ProposeLarge(ctx context.Context, cmd *pb.Command) error {
	if proto.Size(cmd) <= partBytes {
		_, err := p.Propose(ctx, cmd)
		return err
	}
	if _, res := p.stampVersion(cmd); res != nil {
		return rejectionError(res)
	}
	join := &pb.JoinParts{Key: NewKey(), Secrets: map[string]string{}}
	cmd = proto.CloneOf(cmd)
	state.MapSecrets(cmd, func(secret string) string {
		reference := strconv.Itoa(len(join.Secrets))
		join.Secrets[reference] = secret
		return reference
	})
	raw, err := api.Marshal(cmd)
	if err != nil {
		return err
	}
	if err = p.proposeParts(ctx, join, raw, cmd.Version); err != nil {
		// Discard the chunks. If this fails too, a later chunked command removes them.
		_, _ = p.Propose(ForCleanup(ctx), &pb.Command{Body: &pb.Command_JoinParts{JoinParts: &pb.JoinParts{Key: join.Key}}})
	}
	return err
}

func (p *Proposer) proposeParts(ctx context.Context, join *pb.JoinParts, raw []byte, version uint32) error {
	for data := range slices.Chunk(raw, partBytes) {
		if _, err := p.Propose(ctx, &pb.Command{Body: &pb.Command_PutPart{PutPart: &pb.CommandPart{Key: join.Key, Number: join.Parts, Data: data}}}); err != nil {
			return err
		}
		join.Parts++
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	_, err := p.Propose(ctx, &pb.Command{Version: version, Body: &pb.Command_JoinParts{JoinParts: join}})
	return err
}
