package verify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/node"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// checkResult recomputes the result of the receipt.
func (v *verifier) checkResult(ctx context.Context) error {
	r := v.report.Receipt
	again, err := v.recompute(ctx)
	if v.excerpt != nil && (err != nil || again.Result.Hash() != r.ResultHash) {
		// The query may need more than the excerpt, for example a tag whose name it computes.
		if err := v.checkWholeLog(ctx); err != nil {
			return err
		}
		again, err = v.recompute(ctx)
	}
	var failed *pgconn.PgError
	switch {
	// If rows were expired or erased since the receipt was issued, the query can fail with
	// HistoryExpired or a data exception (SQLSTATE class 22). Continue, to look for such a removal.
	case errors.As(err, &failed) && (failed.Code == sqlerr.HistoryExpired || strings.HasPrefix(failed.Code, "22")):
	case err != nil:
		return fmt.Errorf("could not recompute the result: %w", err)
	case again.Result.Hash() == r.ResultHash:
		v.report.Result, v.report.SnapshotTime = again.Result, v.timeOf(r.Snapshot)
		for _, id := range again.ClampedTables {
			v.warn("the result may omit expired history of table %q", v.st.Table(id).GetName())
		}
		return nil
	}
	// The receipt's result could not be reproduced. That is legitimate if a later, signed commit
	// expired or erased rows. Expiry matters only for the tables in which the query tried to read
	// past the retained history. A failed query does not report those tables, so assume all of
	// them.
	clamped := r.Tables
	if err == nil {
		clamped = again.ClampedTables
	}
	expired, erased := v.laterRemoval(clamped, func(x *pb.Removal) bool { return !x.Erased }), v.laterRemoval(r.Tables, (*pb.Removal).GetErased)
	switch {
	case failed != nil && failed.Code == sqlerr.HistoryExpired:
		return cmp.Or(v.checkSigned(expired), fmt.Errorf("%w: %s", ErrExpired, failed.Message))
	case erased > 0:
		return cmp.Or(v.checkSigned(erased), fmt.Errorf("%w: the result cannot be recomputed because commit %d erased rows", ErrErased, erased))
	// Expiry can also change a result without an error, because HISTORY queries and queries over an
	// unbounded time range simply omit expired row versions.
	case expired > 0:
		return cmp.Or(v.checkSigned(expired), fmt.Errorf("%w: the result cannot be recomputed because commit %d removed expired history", ErrExpired, expired))
	case err != nil:
		return fmt.Errorf("%w: %w", ErrResultMismatch, err)
	}
	return fmt.Errorf("%w: the recomputed result has hash %s, expected %s", ErrResultMismatch, again.Result.Hash(), r.ResultHash)
}

// laterRemoval returns the latest commit after the receipt that expired or erased rows of one of
// the tables and satisfies matches. It returns 0 if there is none.
func (v *verifier) laterRemoval(tables []uint32, matches func(*pb.Removal) bool) (commit uint64) {
	r := v.report.Receipt
	for _, c := range v.commits {
		for _, tc := range c.Tables {
			if c.Number > r.Head && tc.Removal != nil && matches(tc.Removal) && slices.Contains(tables, tc.TableId) {
				commit = c.Number
			}
		}
	}
	return commit
}

// loadTimeout bounds the wait for the temporary node to serve all segments.
const loadTimeout = 10 * time.Minute

// recompute runs the statement of the receipt on a temporary node.
func (v *verifier) recompute(ctx context.Context) (*attestation.SignedReceipt, error) {
	const anyPort = "127.0.0.1:0"
	keyFile := filepath.Join(v.dir, "key.pem")
	cfg := node.Config{
		DataDir:            filepath.Join(v.dir, "data"),
		DeepStore:          "file://" + filepath.ToSlash(v.localStore()),
		SigningKey:         "file:" + keyFile,
		ControllerAddr:     anyPort,
		ControllerGRPCAddr: anyPort,
		RaftAddr:           anyPort,
		BrokerAddr:         anyPort,
		PGAddr:             anyPort,
		ServerAddr:         anyPort,
		ServerHTTPAddr:     anyPort,
		Secret:             rand.Text(),
		AdminPassword:      rand.Text(),
		Logger:             slog.New(slog.DiscardHandler),
	}
	// Remove what an earlier node has left.
	if err := errors.Join(os.RemoveAll(cfg.DataDir), os.RemoveAll(filepath.Join(v.localStore(), "state"))); err != nil {
		return nil, err
	}
	if _, err := generateKey(keyFile); err != nil {
		return nil, err
	}
	var exported bytes.Buffer
	if err := v.exportState(&exported); err != nil {
		return nil, err
	}
	if _, err := node.Import(ctx, cfg, &exported, false); err != nil {
		return nil, err
	}
	n, err := node.StartStandalone(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer n.Close()
	url := fmt.Sprintf("postgres://admin:%s@%s/alluvium?sslmode=disable", cfg.AdminPassword, n.Addr("pg-addr"))
	for deadline := time.Now().Add(loadTimeout); ; {
		result, err := queryReceipt(ctx, url, v.report.Receipt)
		var e *pgconn.PgError
		starting := errors.As(err, &e) && (e.Code == sqlerr.CannotConnectNow || e.Code == sqlerr.InvalidPassword || e.Code == sqlerr.IOError)
		if !starting || time.Now().After(deadline) || !retry.Sleep(ctx, 200*time.Millisecond) {
			return result, err
		}
	}
}

// generateKey writes a new signing key to a file.
func generateKey(path string) (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
}

func queryReceipt(ctx context.Context, url string, r *attestation.Receipt) (*attestation.SignedReceipt, error) {
	conn, err := pgconn.Connect(ctx, url)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	for name, value := range r.Settings {
		if err := conn.ExecParams(ctx, "SELECT set_config($1, $2, false)", [][]byte{[]byte(name), []byte(value)}, nil, nil, nil).Read().Err; err != nil {
			return nil, err
		}
	}
	res := conn.ExecParams(ctx, fmt.Sprintf("RECEIPT AT VERSION %d FOR %s", r.Snapshot, r.Statement), nil, nil, nil, nil).Read()
	if res.Err != nil {
		return nil, res.Err
	}
	var again attestation.SignedReceipt
	err = json.Unmarshal(res.Rows[0][0], &again)
	return &again, err
}

// exportState writes the initial cluster state for the temporary node that reruns the receipt's
// query. The state in the deep store is untrusted, so none of its users, settings, jobs or streams
// are copied.
func (v *verifier) exportState(out *bytes.Buffer) error {
	var entities []*pb.Change
	replaced := map[uint32]uint64{} // by table ID, the first commit in a later layout than the receipt's
	for _, id := range v.report.Receipt.Tables {
		t, replacedBy, err := v.receiptLayout(v.st.Table(id))
		if replaced[id] = replacedBy; err == nil {
			t, err = isolatedTable(t)
		}
		if err != nil {
			return err
		}
		entities = append(entities, &pb.Change{Entity: &pb.Change_Table{Table: t}})
	}
	for o := range v.st.Objects() {
		if (o.Kind == clusterstate.KindTag || o.Kind == clusterstate.KindHold) && v.excerpt.includes(o.Kind, o.Id) {
			o = &pb.SQLObject{Id: o.Id, Version: 1, Kind: o.Kind, Name: o.Name, Definition: o.Definition}
			entities = append(entities, &pb.Change{Entity: &pb.Change_Object{Object: o}})
		}
	}
	for _, c := range v.commits {
		inLaterLayout := func(tc *pb.TableCommit) bool { return c.Number >= cmp.Or(replaced[tc.TableId], math.MaxUint64) }
		if slices.ContainsFunc(c.Tables, inLaterLayout) {
			c = proto.CloneOf(c)
			c.Tables = slices.DeleteFunc(c.Tables, inLaterLayout)
		}
		if len(c.Definitions) > 0 {
			// The excerpt may lack the commit that dropped a tag, so the query must not see its creation.
			c = proto.CloneOf(c)
			c.Definitions = slices.DeleteFunc(c.Definitions, func(d *pb.Definition) bool { return !v.excerpt.includes(d.Kind, d.Id) })
		}
		entities = append(entities, &pb.Change{Entity: &pb.Change_Commit{Commit: c}})
	}
	records := []*pb.SnapshotRecord{
		{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Version: cmdversion.Newest, Index: v.commits[len(v.commits)-1].Index, ClusterId: "verified"}}},
		{Body: &pb.SnapshotRecord_Setting{Setting: &pb.PutSetting{Key: "alluvium.tasks", Value: "off"}}},
	}
	for _, e := range append(entities, v.verified...) {
		records = append(records, &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: e}})
	}
	st, err := state.FromRecords(slices.Values(records))
	if err != nil {
		return err
	}
	return st.Export(out, false)
}

// isolatedTable returns the verified fields of t, with a config that reads no stream, expires nothing
// and needs no keys, tenants or replicas.
func isolatedTable(t *pb.Table) (_ *pb.Table, err error) {
	var config struct {
		Name      string         `json:"tableName"`
		Type      string         `json:"tableType"`
		Temporal  map[string]any `json:"temporalConfig"`
		Buckets   any            `json:"buckets"`
		BucketKey []string       `json:"bucketKey,omitempty"`
	}
	if err := json.Unmarshal(t.ConfigJson, &config); err != nil {
		return nil, fmt.Errorf("config of table %q: %w", t.Name, err)
	}
	maps.DeleteFunc(config.Temporal, func(key string, _ any) bool { return strings.HasPrefix(key, "retain") || key == "partitionBy" })
	t = proto.CloneOf(t)
	t = &pb.Table{
		Id: t.Id, Version: 1, Name: t.Name, Type: string(schema.Offline), Temporal: true, LastBucket: t.LastBucket, Layouts: t.Layouts,
		Schema: t.Schema, SchemaVersion: t.SchemaVersion, SchemaHistory: t.SchemaHistory, Ancestors: t.Ancestors, Horizon: t.Horizon,
	}
	for _, l := range t.Layouts {
		l.Index = 0
	}
	for _, s := range t.SchemaHistory {
		s.ConfigJson = nil
	}
	config.Name, config.Type, config.Buckets = t.Name, t.Type, clusterstate.Buckets(t)
	t.ConfigJson, err = json.Marshal(config)
	return t, err
}
