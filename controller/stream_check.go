package controller

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// streamCheckTime limits a request about a stream, across all servers tried.
const streamCheckTime = 10 * time.Second

// skipStreamCheck is the value of validationTypesToSkip that disables the stream check.
const skipStreamCheck = "STREAM"

// checkStream checks the stream of d, unless the request sets validationTypesToSkip.
func (h *tableapiService) checkStream(r *http.Request, d *definition) error {
	skip := strings.Split(strings.ToUpper(r.URL.Query().Get("validationTypesToSkip")), ",")
	if slices.Contains(skip, skipStreamCheck) || slices.Contains(skip, "ALL") {
		return nil
	}
	err := h.Tables.checkStreamOf(r.Context(), d)
	if errors.Is(err, api.ErrInvalid) {
		err = invalid("%v (set validationTypesToSkip=%s to create the table anyway)", err, skipStreamCheck)
	}
	return err
}

// checkStreamOf rejects a table whose stream is permanently unreadable, and adds transient errors
// to the warnings of d. A server runs the check, because controllers may have no route to the
// stream.
func (mgr *tablesService) checkStreamOf(ctx context.Context, d *definition) error {
	if d.config.Stream == nil {
		return nil
	}
	config, err := schema.RestoreSecrets(d.configJSON, d.secrets)
	if err != nil {
		return err
	}
	res, err := mgr.askStream(ctx, config, 0)
	switch {
	case err != nil:
		d.warnings = append(d.warnings, "the stream was not checked: "+err.Error())
	case res.Error != "":
		return invalid("table config: %s", d.secrets.Redact(res.Error))
	default:
		for _, w := range res.Warnings {
			d.warnings = append(d.warnings, d.secrets.Redact(w))
		}
	}
	return nil
}

// checkNewStream checks the stream only if its config changes, so that other changes work during a
// stream outage.
func (h *tableapiService) checkNewStream(r *http.Request, tab *pb.Table, d *definition) error {
	if same, err := sameStream(tab, d); err != nil || same {
		return err
	}
	return h.checkStream(r, d)
}

func sameStream(tab *pb.Table, d *definition) (bool, error) {
	def, err := api.DecodeTable(tab)
	return err == nil && reflect.DeepEqual(def.Config.Stream, d.config.Stream), err
}

// askStream has a server connect to a stream and read up to sample records.
func (mgr *tablesService) askStream(ctx context.Context, config []byte, sample uint32) (*pb.CheckStreamResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, streamCheckTime)
	defer cancel()
	var res *pb.CheckStreamResponse
	err := mgr.Liveness.askServers(ctx, func(s pb.ServerClient) (err error) {
		res, err = s.CheckStream(ctx, &pb.CheckStreamRequest{ProtocolVersion: api.ProtocolVersion, ConfigJson: config, Sample: sample})
		return err
	})
	return res, err
}

// askServers calls ask on each live server until one call succeeds.
func (t *livenessService) askServers(ctx context.Context, ask func(pb.ServerClient) error) error {
	observed := t.observed(ctx)
	err := error(api.Errorf(http.StatusServiceUnavailable, "no server is available"))
	for in := range t.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_SERVER || in.GrpcAddr == "" || !observed[in.Id].alive {
			continue
		}
		conn, dialErr := t.Cluster.peers.conn(in.GrpcAddr)
		if dialErr != nil {
			return dialErr
		}
		if err = api.FromStatus(ask(pb.NewServerClient(conn))); err == nil {
			return nil
		}
	}
	return err
}
