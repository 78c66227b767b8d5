package tables

import (
	"context"
	"reflect"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/security/redact"
)

// CheckStream rejects a table whose stream is permanently unreadable, and adds transient errors
// to the warnings of d. A server runs the check, because controllers may have no route to the
// stream. It also notes in d where the stream ends, which CreateCommand and PlanChange store.
func (mgr *Manager) CheckStream(ctx context.Context, d *Definition) error {
	if !d.Config.Source().HasStream() {
		return nil
	}
	config, err := redact.RestoreStored(d.ConfigJSON, d.secrets)
	if err != nil {
		return err
	}
	res, err := mgr.ProbeStream(ctx, config, 0)
	switch {
	case err != nil:
		d.Warnings = append(d.Warnings, "the stream was not checked: "+err.Error())
	case res.Error != "":
		return apierr.Invalid("table config: %s", d.secrets.Redact(res.Error))
	default:
		d.streamEnds = res.StreamEnds
		for _, w := range res.Warnings {
			d.Warnings = append(d.Warnings, d.secrets.Redact(w))
		}
	}
	return nil
}

// SameStream reports whether d has the same stream config as tab.
func SameStream(tab *pb.Table, d *Definition) (bool, error) {
	def, err := clusterstate.DecodeTable(tab)
	return err == nil && reflect.DeepEqual(def.Config.Stream, d.Config.Stream), err
}

// ProbeStream has a server connect to a stream and read up to sample records.
func (mgr *Manager) ProbeStream(ctx context.Context, config []byte, sample uint32) (*pb.CheckStreamResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	return members.TryServers(ctx, mgr.Liveness, func(ctx context.Context, s pb.ServerClient) (*pb.CheckStreamResponse, error) {
		return s.CheckStream(ctx, &pb.CheckStreamRequest{ProtocolVersion: api.ProtocolVersion, ConfigJson: config, Sample: sample})
	})
}
