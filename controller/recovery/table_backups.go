package recovery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// Backups creates and restores table backups. A backup is a manifest that lists a table's segment
// files in the deep store. Set the exported fields before use; options are documented in
// controller.Config.
type Backups struct {
	Cluster *proposer.Proposer
	Tables  *tables.Manager

	Log       *slog.Logger
	DeepStore objstore.Store // stores the manifests
	Now       func() time.Time
}

const (
	// maxManifestBytes limits a manifest, which is a single protobuf message. A segment with twenty
	// columns takes about 1 KB.
	maxManifestBytes = 2000 << 20
	// pollInterval is how often AwaitState checks the state.
	pollInterval = 50 * time.Millisecond
)

// CreateManifest seals a table's consuming segments, waits up to limit for them to reach the deep
// store, and returns a manifest of the table's segments. sealedOnly leaves out the segments that
// are still consuming from a stream.
func (bk *Backups) CreateManifest(ctx context.Context, tab *pb.Table, sealedOnly bool, limit time.Duration) (*pb.Manifest, error) {
	seal, err := bk.Cluster.ProposeSeal(ctx, tab.Id, sealedOnly)
	if err != nil {
		return nil, err
	}
	st, ok := bk.AwaitState(ctx, limit, func(st *state.State) bool { return st.Awaited(seal) == nil })
	if !ok {
		seg, hint := st.Awaited(seal), "see system.segments for the cause"
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			hint = "if the stream is unavailable, use sealedOnly (--sealed-only) to include only sealed segments"
		}
		return nil, api.Errorf(http.StatusGatewayTimeout,
			"timed out waiting for segments to reach the deep store: segment %s is still %s after %v; %s",
			seg.Name, lookup.SegmentStatus(seg), limit, hint)
	}
	m, err := st.Manifest(seal)
	if size := proto.Size(m); err == nil && size > maxManifestBytes {
		return nil, apierr.Invalid("the manifest of table %q is %d MiB, which exceeds the limit of %d MiB: merge its segments first",
			tab.Name, size>>20, maxManifestBytes>>20)
	}
	return m, err
}

// AwaitState polls the cluster state until the predicate wanted holds or the timeout limit expires.
// It returns the last state and whether the predicate held.
func (bk *Backups) AwaitState(ctx context.Context, limit time.Duration, wanted func(*state.State) bool) (*state.State, bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		st := bk.Cluster.State()
		if ok := wanted(st); ok || ctx.Err() != nil {
			return st, ok
		}
		time.Sleep(pollInterval)
	}
}

// ManifestFiles returns the files of a manifest, their live rows and their size in bytes.
func ManifestFiles(m *pb.Manifest) (files []*pb.Segment, rows, size uint64) {
	for _, seg := range slices.Concat(m.GetSegments(), m.GetOffline().GetSegments()) {
		if seg.Uri == "" {
			continue
		}
		files = append(files, &pb.Segment{FileOf: seg.FileOf, Uri: seg.Uri})
		rows, size = rows+seg.Rows, size+seg.Bytes
		for _, d := range seg.DeleteBitmaps {
			rows -= d.Count
		}
	}
	return files, rows, size
}

// Create uploads a manifest and registers a backup that pins its files. The manifest contains
// column minimums and maximums, so it is encrypted like the segments.
func (bk *Backups) Create(ctx context.Context, name string, m *pb.Manifest) (*pb.Backup, error) {
	var e schema.Encryption
	for _, part := range state.SplitManifest(m) {
		def, err := clusterstate.DecodeTable(part.Table)
		if err != nil {
			return nil, err
		}
		e = cmp.Or(e, def.Config.Encryption)
	}
	raw, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	key := fmt.Sprintf("backups/%s-%d.manifest", name, bk.Now().UnixNano())
	if _, err := objstore.PutEncrypted(ctx, bk.DeepStore, key, bytes.NewReader(raw), int64(len(raw)),
		e.SSE, e.KMSKey, objstore.EncryptedBy(e.Key)); err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "could not write the manifest to the deep store: %v", err)
	}
	files, rows, size := ManifestFiles(m)
	b := &pb.Backup{Name: name, Table: lookup.TypedName(m.Table), Lineage: m.Table.Lineage, Uri: bk.DeepStore.URI(key),
		Crc: crc32c.Sum(raw), Rows: rows, Bytes: size}
	if m.Offline != nil {
		b.Table, b.OfflineLineage = m.Table.Name, m.Offline.Table.Lineage
	}
	// If the command is rejected, the orphan deletion task later removes the uploaded manifest.
	if err := bk.Cluster.ProposeLarge(ctx, &pb.Command{
		Key:  proposer.NewKey(),
		Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: b, Files: files}},
	}); err != nil {
		return nil, err
	}
	bk.Log.Info("backup created", "backup", name, "table", b.Table, "segments", len(files))
	return bk.Cluster.State().Backup(name), nil
}

// ErrManifestLost marks a permanent failure to read a manifest.
var ErrManifestLost = errors.New("backup manifest is missing or corrupt")

// ReadManifest reads the manifest of a backup.
func (bk *Backups) ReadManifest(ctx context.Context, b *pb.Backup) (*pb.Manifest, error) {
	key, err := bk.DeepStore.Key(b.Uri)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrManifestLost, err)
	}
	r, err := bk.DeepStore.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%w: %w", ErrManifestLost, err)
	} else if err != nil {
		return nil, err
	}
	defer r.Close()
	raw, err := io.ReadAll(io.LimitReader(r, maxManifestBytes))
	if err != nil {
		return nil, err
	}
	if crc := crc32c.Sum(raw); crc != b.Crc {
		return nil, fmt.Errorf("%w: %s has checksum %08x, expected %08x", ErrManifestLost, b.Uri, crc, b.Crc)
	}
	m := &pb.Manifest{}
	err = proto.Unmarshal(raw, m)
	m.HasPolicies = m.HasPolicies || b.HasPolicies
	return m, err
}

// DefinitionsOf returns the definition of a manifest's table, or of both tables if it is hybrid,
// under a new name. configs optionally replaces the stored configs: it is either one table config
// or a JSON object keyed by table type.
func (bk *Backups) DefinitionsOf(ctx context.Context, m *pb.Manifest, name string, configs []byte) ([]*tables.Definition, error) {
	byType, err := configsByType(m, configs)
	if err != nil {
		return nil, err
	}
	var list []*tables.Definition
	for _, part := range state.SplitManifest(m) {
		d, err := bk.definitionOf(ctx, part, name, byType[part.Table.Type])
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	return list, bk.Tables.CheckHybrid(list)
}

func configsByType(m *pb.Manifest, configs []byte) (map[string][]byte, error) {
	if configs == nil || string(configs) == "null" {
		return nil, nil
	}
	var doc struct {
		TableType         string
		Realtime, Offline json.RawMessage
	}
	switch err := json.Unmarshal(configs, &doc); {
	case m.Offline == nil:
		return map[string][]byte{m.Table.Type: configs}, nil
	case err == nil && (doc.Realtime != nil || doc.Offline != nil):
		return map[string][]byte{m.Table.Type: doc.Realtime, m.Offline.Table.Type: doc.Offline}, nil
	case err == nil && (doc.TableType == m.Table.Type || doc.TableType == m.Offline.Table.Type):
		return map[string][]byte{doc.TableType: configs}, nil
	}
	return nil, apierr.Invalid(`table config: for a hybrid table, specify a tableType or use {"REALTIME": …, "OFFLINE": …}`)
}

// definitionOf returns the definition of a manifest's table under a new name. A non-nil config
// replaces the original. Manifests contain no stream credentials, so they are copied from the
// source table or one of its clones.
func (bk *Backups) definitionOf(ctx context.Context, m *pb.Manifest, name string, config []byte) (*tables.Definition, error) {
	was, err := clusterstate.DecodeTable(m.Table)
	if err != nil {
		return nil, err
	}
	if config == nil {
		config = m.Table.ConfigJson
	}
	if config, err = pinotconf.RenameTable(config, name); err != nil {
		return nil, apierr.Invalid("table config: %v", err)
	}
	renamed, err := tables.RenamedSchema(m.Table.Schema, name)
	if err != nil {
		return nil, err
	}
	for _, k := range renamed.Constraints {
		// The name of a key is also that of its index, which the source table may still have.
		if k.Kind == pb.Constraint_PRIMARY_KEY && k.Name == schema.DefaultPrimaryKeyName(m.Table.Name) {
			k.Name = schema.DefaultPrimaryKeyName(name)
		}
	}
	renameKeys(bk.Cluster.State(), renamed)
	warnings := omitForeignKeys(renamed)
	if len(warnings) > 0 {
		renamed.Document = nil // it no longer describes the schema
	}
	source := bk.Cluster.State().SourceOf(m)
	if _, err := redact.RestoreSecrets(config, source.GetSecrets()); err != nil {
		return nil, apierr.Invalid("backups do not contain stream secrets: supply the stream credentials in tableConfig (--table-config): %v",
			apierr.OneLine(err))
	}
	d, err := bk.Tables.Define(source, config, renamed)
	if err != nil {
		return nil, err
	}
	d.Warnings = append(d.Warnings, warnings...)
	if d.Type != was.Type {
		return nil, apierr.Invalid("table config: table type %s does not match the source table's type %s", d.Type, was.Type)
	}
	if (d.Config.Model() == schema.ModelTemporal) != m.Table.Temporal {
		return nil, apierr.Invalid("table config: temporalConfig cannot be added or removed when restoring or cloning a table")
	}
	if err := tables.CheckUniqueKey(was.Config, d); err != nil {
		return nil, err
	}
	if err := bk.Tables.KeepErasures(m.Table, d, tables.ChangeOptions{}); err != nil {
		return nil, err
	}
	return d, errors.Join(bk.Tables.CheckConfig(ctx, was, d.Config), bk.Tables.CheckPlacement(ctx, d.Type, d.Config),
		tables.CheckViewAuthor(ctx, &schema.TableConfig{}, d.Config))
}

// Restore atomically creates the tables in list with the segments of a manifest. words describes the
// change in the version history.
func (bk *Backups) Restore(ctx context.Context, list []*tables.Definition, m *pb.Manifest, words string, consume bool) error {
	adopt, all := &pb.AdoptManifest{Table: list[0].Name, Manifest: m, Change: words}, &pb.Batch{}
	if list[0].Config.Source().HasStream() && !consume {
		adopt.Pause = words
	}
	for _, d := range list {
		all.Commands = append(all.Commands, tables.CreateCommand(d))
	}
	all.Commands = append(all.Commands, &pb.Command{Body: &pb.Command_AdoptManifest{AdoptManifest: adopt}})
	if err := bk.Cluster.ProposeLarge(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_Batch{Batch: all}}); err != nil {
		return err
	}
	bk.Log.Info("table created", "table", adopt.Table, "as", words)
	return nil
}

// IsServed reports whether every visible segment of a table has a serving replica.
func IsServed(st *state.State, name string) bool {
	for _, tab := range st.TablesNamed(name) {
		for seg := range st.TableSegments(tab.Id) {
			if clusterstate.Visible(seg) && len(seg.Serving) == 0 {
				return false
			}
		}
	}
	return true
}

// Relatives lists the backups and other tables that may hold copies of a table's rows, because they
// are related to it by backup, restore or clone.
func Relatives(st *state.State, tab *pb.Table) (out []string) {
	lineage := clusterstate.Lineage(tab)
	for b := range st.Backups() {
		if b.Lineage == lineage || b.OfflineLineage == lineage {
			out = append(out, "backup "+b.Name)
		}
	}
	for other := range st.Tables() {
		if other.Id != tab.Id && clusterstate.Lineage(other) == lineage {
			out = append(out, "table "+other.Name)
		}
	}
	return out
}

// Unreferenced returns a predicate that reports whether a deep store key is an orphan: a manifest
// that no backup refers to, or a file ledger (a record of ingested files) that belongs to no table
// or backup.
func Unreferenced(st *state.State) func(key string) bool {
	lineages, manifests := map[string]bool{}, []string{}
	for tab := range st.KeptTables() {
		lineages[clusterstate.Lineage(tab)] = true
	}
	for b := range st.Backups() {
		lineages[b.Lineage], manifests = true, append(manifests, b.Uri)
		if b.OfflineLineage != "" {
			lineages[b.OfflineLineage] = true
		}
	}
	return func(key string) bool {
		if rest, ok := strings.CutPrefix(key, clusterstate.LedgerPrefix); ok {
			lineage, _, below := strings.Cut(rest, "/")
			return below && !lineages[lineage]
		}
		return strings.HasPrefix(key, "backups/") && strings.HasSuffix(key, ".manifest") &&
			!slices.ContainsFunc(manifests, func(uri string) bool { return strings.HasSuffix(uri, "/"+key) })
	}
}
