package tables

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// ChangeOptions controls how the definition of an existing table changes.
type ChangeOptions struct {
	// AllowDrop allows the schema to lack columns that the table has.
	AllowDrop bool
	// ForgetErasures removes the digests of erased values that the config lacks; see KeepErasures.
	ForgetErasures bool
	// fromSQL means that a broker has planned the change, and checks the rows against new constraints.
	fromSQL bool
	// rowsValidated means that the broker has checked the existing rows, so columns may become
	// notNull.
	rowsValidated bool
	// addsVersioning means that the table becomes temporal, and that the broker writes its rows again.
	addsVersioning bool
	// Restore allows the schema to have columns that were dropped, which makes their data visible
	// again.
	Restore bool
	// Other is the new definition of the other table of a hybrid pair. If it is nil, only renames
	// apply to that table's config.
	Other *Definition
	// state is the cluster state after the earlier commands of the same transaction. It is nil if
	// there are no such commands.
	state *state.State
	// name is the new name if the table is being renamed, or "". The new schema and config already
	// use it.
	name string
	// renamed maps the new names of columns to the old ones. PlanChange derives it from the IDs.
	renamed map[string]string
	// Description describes the change in the version history.
	Description string
}

// CheckConfig rejects config changes that an existing table does not support.
func (mgr *Manager) CheckConfig(ctx context.Context, def *schema.Table, next *schema.TableConfig) error {
	if err := pinotconf.CheckChange(def.Config, next); err != nil {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: %v", apierr.OneLine(err))
	}
	if err := checkKeyPrivacy(def, next); err != nil {
		return err
	}
	if err := mgr.checkKeyChange(ctx, def.Config.Encryption, next.Encryption); err != nil {
		return err
	}
	if err := CheckViewAuthor(ctx, def.Config, next); err != nil {
		return err
	}
	if changesPlacement(def.Config, next) {
		return mgr.CheckPlacement(ctx, def.Type, next)
	}
	if next.BrokerTenant != def.Config.BrokerTenant {
		return mgr.checkBrokers(next)
	}
	return nil
}

// checkKeyPrivacy rejects a change to the privacy treatment (e.g. hashing at ingestion) of a key
// column in an upsert or temporal table. New rows and tombstones would no longer match the stored
// keys.
func checkKeyPrivacy(def *schema.Table, next *schema.TableConfig) error {
	var key []string
	switch def.Model() {
	case schema.ModelTemporal:
		key = def.Temporal().Key
	case schema.ModelUpsert:
		key = def.Schema.PrimaryKey
	}
	for _, column := range key {
		if !sameTreatment(privacyRule(def.Config, column), privacyRule(next, column)) {
			return api.Errorf(http.StatusUnprocessableEntity,
				"table config: ingestionConfig.privacyConfigs: "+
					"cannot change the privacy treatment of column %q because it is part of the primary key; create a new table", column)
		}
	}
	return nil
}

// checkScaleKept rejects removing the scale of a column whose older rows are rescaled on read. They are cast
// directly from their stored type, so they would lose the decimal places that they had gained.
func checkScaleKept(tab *pb.Table, f *schema.Field, to schema.Type) error {
	if to.Elem() != schema.Numeric || f.Type.Scale == 0 {
		return nil
	}
	for _, stored := range tab.SchemaHistory {
		past, err := clusterstate.DecodeSchema(stored)
		if err != nil {
			return err
		}
		if at := past.IndexID(f.ID); at >= 0 && schema.Rescales(past.Fields[at].Type, f.Type) {
			return apierr.Conflict("cannot change column %q from %s to %s, because older rows are stored as %s: specify a precision and a scale",
				f.Name, f.Type, to, past.Fields[at].Type)
		}
	}
	return nil
}

// checkSchema rejects schema changes that would require rewriting rows.
func (o *ChangeOptions) checkSchema(tab *pb.Table, old, next *schema.Schema, cfg *schema.TableConfig) error {
	var dropped []string
	for _, f := range old.Fields {
		at := next.IndexID(f.ID)
		if at < 0 && o.Restore {
			// To its readers, a restored column of the same name is the same column, so its type must be compatible.
			at = next.Index(f.Name)
		}
		if at < 0 {
			dropped = append(dropped, f.Name)
			continue
		}
		if o.addsVersioning {
			f.Missing = ""
		}
		if o.rowsValidated {
			f.NotNull = next.Fields[at].NotNull
		}
		if now := &next.Fields[at]; now.Name == cfg.TimeColumn && f.Role != schema.DateTime {
			f.Role, f.Format = now.Role, now.Format // the column becomes the time column, and keeps its values
		}
		if err := pinotconf.CheckField(&f, &next.Fields[at]); err != nil {
			return apierr.Conflict("schema %q: %v", next.Name, err)
		}
		if now := next.Fields[at].Type; schema.Rescales(f.Type, now) && !cfg.Model().Versioned() {
			return apierr.Conflict("schema %q: cannot change column %q from %s to %s: the rows must be rewritten", next.Name, f.Name, f.Type, now)
		}
		if err := checkScaleKept(tab, &f, next.Fields[at].Type); err != nil {
			return err
		}
		if err := cfg.CheckComparisonType(next.Fields[at].Name, f.Type, next.Fields[at].Type); err != nil {
			return apierr.Conflict("schema %q: %v", next.Name, err)
		}
	}
	if len(dropped) > 0 && !o.AllowDrop {
		return apierr.Conflict("schema %q: dropping column %s of table %q requires force=true; the data stays in the segments, and a rollback restores it",
			next.Name, strings.Join(dropped, ", "), lookup.TypedName(tab))
	}
	for i := range next.Fields {
		switch f := &next.Fields[i]; {
		case old.IndexID(f.ID) >= 0:
		case f.ID < old.NextColumnID && !o.Restore:
			return apierr.Invalid("schema %q: new column %q has the ID of a dropped column", next.Name, f.Name)
		case f.Missing != "" && !cfg.AllowsMissingValues():
			return apierr.Conflict("schema %q: new column %q cannot have a missingValue, because the table has a stream or row versions", next.Name, f.Name)
		case f.Missing == "" && f.NotNull && !o.rowsValidated:
			return apierr.Conflict("schema %q: new column %q cannot be notNull, because existing rows have no value for it", next.Name, f.Name)
		}
	}
	switch cfg.Model() {
	case schema.ModelTemporal:
		if err := cfg.Temporal.CheckHistory(old, next); err != nil {
			return api.Errorf(http.StatusUnprocessableEntity, "schema %q: %v", next.Name, err)
		}
	case schema.ModelUpsert:
		if err := schema.CheckKey(old, next); err != nil {
			return apierr.Conflict("schema %q: %v", next.Name, err)
		}
	}
	if err := pinotconf.Validate(cfg, next); err != nil {
		return apierr.Invalid("schema: %v", apierr.OneLine(err))
	}
	return nil
}

// PutSchema stores a schema and applies it to the tables that use it. If create is true, the schema
// must not exist yet. If drop is true, it may omit existing columns.
func (mgr *Manager) PutSchema(ctx context.Context, d *Definition, create, drop bool) error {
	st := mgr.Cluster.State()
	old := st.Schema(d.Name)
	if tab := st.TableByName(d.Name); tab.GetName() == d.Name && !create {
		return mgr.changeSchema(ctx, tab, d, drop)
	}
	if old != nil && bytes.Equal(old.Document, d.Stored.Document) && !create {
		return nil
	}
	cmd := &pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{Schema: d.Stored, Create: create, ExpectedVersion: old.GetVersion()}}}
	if t := FindLogical(st, d.Name); t != nil {
		view, err := mgr.DefineLogical(ctx, t.Config, d.Schema, t)
		if err != nil {
			return err
		}
		cmd = proposer.BatchOf([]*pb.Command{cmd, view}, "", "")
	}
	cmd.Key = proposer.NewKey()
	_, err := mgr.Cluster.Propose(ctx, cmd)
	return err
}

// changeSchema gives a table the schema of d, and keeps its config.
func (mgr *Manager) changeSchema(ctx context.Context, tab *pb.Table, d *Definition, drop bool) error {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	if err := mgr.checkExpressions(schema.NewTable(0, 0, def.Name, def.Type, d.Schema, def.Config)); err != nil {
		return apierr.Invalid("schema: %v", apierr.OneLine(err))
	}
	next := *d
	next.Type, next.Config, next.ConfigJSON, next.secrets = def.Type, def.Config, tab.ConfigJson, tab.Secrets
	_, err = mgr.Change(ctx, tab, &next, ChangeOptions{AllowDrop: drop, Description: "schema"})
	return err
}

// UpdateTable changes the config of a live table.
func (mgr *Manager) UpdateTable(ctx context.Context, tab *pb.Table, d *Definition) error {
	if err := sameTable(tab, d); err != nil {
		return err
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	if err := mgr.KeepErasures(tab, d, ChangeOptions{}); err != nil {
		return err
	}
	if was := def.Config.Encryption.Key; was != "" && d.Config.Encryption.Key == "" {
		d.Warnings = append(d.Warnings, fmt.Sprintf("the config has no encryptionConfig.key: the table switches from key %s to the cluster key", was))
	}
	if repartitions(def, d) {
		_, err := mgr.Change(ctx, tab, d, ChangeOptions{Description: "partitionBy"})
		return err
	}
	if err := cmp.Or(mgr.CheckConfig(ctx, def, d.Config), CheckUniqueKey(def.Config, d),
		mgr.Cluster.State().CheckViewRetention(tab.Id, def.Config.Retention, d.Config.Retention)); err != nil {
		return err
	}
	if err := mgr.CheckHybrid([]*Definition{d}); err != nil {
		return err
	}
	if changesIngestion(def, d.Config) || d.Config.Buckets > int(def.Buckets()) {
		_, err := mgr.Change(ctx, tab, d, ChangeOptions{Description: "config"})
		return err
	}
	_, err = mgr.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
		TableId: tab.Id, ConfigJson: d.ConfigJSON, Secrets: d.secrets, ExpectedVersion: tab.Version, UniqueKey: d.Config.UniqueKey,
	}}})
	if err == nil {
		mgr.Log.Info("table config changed", "table", d.TypedName())
	}
	return err
}

// repartitions reports whether PARTITION BY of a temporal table changes. That needs a new schema
// version, which creates a commit and seals the consuming segment.
func repartitions(old *schema.Table, d *Definition) bool {
	return d.Config.Temporal != nil && !slices.Equal(old.PartitionBy(), d.Config.Temporal.PartitionBy)
}

// changesIngestion reports whether next derives different rows from the stream's records. That needs a new
// schema version, so that all replicas and replays of a segment use the same rules. A new time column needs
// one in any table, because from then on a row must have a value for it.
func changesIngestion(def *schema.Table, next *schema.TableConfig) bool {
	return def.Config.TimeColumn != next.TimeColumn || def.Source().HasStream() && !def.Config.Ingestion.Equal(&next.Ingestion)
}

func sameTable(tab *pb.Table, d *Definition) error {
	if d.Name != tab.Name || string(d.Type) != tab.Type {
		return apierr.Invalid("table config: the config is for table %q, not %q", d.TypedName(), lookup.TypedName(tab))
	}
	return nil
}

// PlanChange validates a new schema and config for a table. It returns the command that applies both
// atomically, or nil for a no-op. It applies KeepErasures to d.
func (mgr *Manager) PlanChange(ctx context.Context, tab *pb.Table, d *Definition, o ChangeOptions) (*pb.Command, error) {
	if err := sameTable(o.withNewName(tab), d); err != nil {
		return nil, err
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	old, err := clusterstate.DecodeSchema(tab.Schema)
	if err != nil {
		return nil, err
	}
	if err := mgr.KeepErasures(tab, d, o); err != nil {
		return nil, err
	}
	if d, err = d.matchTo(tab.Schema); err != nil {
		return nil, err
	}
	if err := o.checkSchema(tab, old, d.Schema, d.Config); err != nil {
		return nil, err
	}
	if tab.View != nil && o.state == nil && !clusterstate.SameSchema(tab.Schema, d.Stored) { // SQL changes the view too
		return nil, apierr.Invalid("cannot change the columns of materialized view %q, because they follow from its query", tab.Name)
	}
	o.renamed = d.Schema.RenamedSince(old)
	if o.addsVersioning {
		def.Config.Temporal = d.Config.Temporal // exempts it from the checks of a changed config
	}
	if err := mgr.CheckConfig(ctx, o.withNewColumns(def), d.Config); err != nil {
		return nil, err
	}
	if !o.fromSQL {
		if err := cmp.Or(mgr.checkConstraintsHold(tab, def.Config, d), checkUniqueIndexesKept(mgr.Cluster.State(), tab, d),
			mgr.checkWidening(old, d)); err != nil {
			return nil, err
		}
	}
	if err := cmp.Or(o.state, mgr.Cluster.State()).CheckViewRetention(tab.Id, def.Config.Retention, d.Config.Retention); err != nil {
		return nil, err
	}
	cmd := &pb.ChangeTable{
		TableId: tab.Id, ExpectedVersion: tab.Version, Change: o.Description, Name: o.name, Validated: o.rowsValidated, UniqueKey: d.Config.UniqueKey,
		AddsVersioning: o.addsVersioning, AddedBuckets: uint32(max(d.Config.Buckets, 1)) - uint32(def.Buckets()),
	}
	if d.Config.Stream != nil {
		cmd.NewSubscription, cmd.StreamEnds = !d.Config.Stream.SameSubscription(def.Config.Stream), d.streamEnds
	}
	if o.Restore {
		cmd.ReplacedColumns = replacedByRollback(old, d.Schema)
		if err := mgr.Cluster.State().CheckUnmasked(tab, cmd.ReplacedColumns); err != nil { // also for a dry run
			return nil, err
		}
	}
	// The old schema version keeps the old config if its segments cannot be read or rebuilt under the new one.
	cmd.NewIngestion = o.addsVersioning || changesIngestion(o.withNewColumns(def), d.Config)
	if other := mgr.Cluster.State().Counterpart(tab); other != nil && o.Other != nil {
		counterpart, err := clusterstate.DecodeTable(other)
		if err != nil {
			return nil, err
		}
		cmd.NewIngestion = cmd.NewIngestion || changesIngestion(o.withNewColumns(counterpart), o.Other.Config)
	}
	switch {
	case !clusterstate.SameSchema(tab.Schema, d.Stored) || repartitions(def, d) || cmd.NewIngestion:
		cmd.Schema = d.Stored
		cmd.AppendsColumns = !o.rowsValidated && !o.Restore && jsondoc.Equal(tab.ConfigJson, d.ConfigJSON) && def.OnlyGainsColumns(d.Schema) &&
			!addsLargeDefaults(def.Schema, d.Schema)
	case o.name != "" || !sameDocument(tab.Schema, d.Stored):
		cmd.Schema, cmd.KeepSchemaVersion = d.Stored, true
	}
	if !jsondoc.Equal(tab.ConfigJson, d.ConfigJSON) || !maps.Equal(tab.GetSecrets(), d.secrets) {
		cmd.ConfigJson, cmd.Secrets = d.ConfigJSON, d.secrets
	}
	if err := mgr.planOtherTable(ctx, cmd, tab, d, o); err != nil {
		return nil, err
	}
	if cmd.Schema == nil && cmd.ConfigJson == nil && cmd.Counterpart == nil {
		return nil, nil
	}
	return &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_ChangeTable{ChangeTable: cmd}}, nil
}

// replacedByRollback returns the IDs of the columns whose values a rollback from old to next may bring back in
// another column. A migration can have copied them from any column that it then dropped.
func replacedByRollback(old, next *schema.Schema) (ids []uint32) {
	if !slices.ContainsFunc(next.Fields, func(f schema.Field) bool { return old.IndexID(f.ID) < 0 }) {
		return nil
	}
	for _, f := range old.Fields {
		if at := next.IndexID(f.ID); at < 0 || next.Fields[at].Name != f.Name {
			ids = append(ids, f.ID)
		}
	}
	return ids
}

// sameDocument reports whether the REST API shows the same document for two schemas.
func sameDocument(a, b *pb.Schema) bool {
	x, errA := clusterstate.SchemaDocument(a)
	y, errB := clusterstate.SchemaDocument(b)
	return errA == nil && errB == nil && jsondoc.Equal(x, y)
}

// withNewName returns tab or, if the change renames the table, a stub with only the new name and
// the type.
func (o *ChangeOptions) withNewName(tab *pb.Table) *pb.Table {
	if o.name == "" {
		return tab
	}
	return &pb.Table{Name: o.name, Type: tab.Type}
}

// withNewColumns returns def with renamed columns in its config.
func (o *ChangeOptions) withNewColumns(def *schema.Table) *schema.Table {
	if len(o.renamed) == 0 {
		return def
	}
	t := *def
	t.Config = def.Config.Renamed(o.renamed)
	return &t
}

// Change validates and applies a new definition, and returns the updated table.
func (mgr *Manager) Change(ctx context.Context, tab *pb.Table, d *Definition, o ChangeOptions) (*pb.Table, error) {
	cmd, err := mgr.PlanChange(ctx, tab, d, o)
	if err != nil || cmd == nil {
		return tab, err
	}
	res, err := mgr.Cluster.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	out := &pb.Table{}
	if err := proto.Unmarshal(res.Result, out); err != nil {
		return nil, err
	}
	mgr.Log.Info("table changed", "table", lookup.TypedName(tab), "version", out.Version, "change", o.Description)
	return out, nil
}

// maxFilledBytes limits the defaults that a server adds to each row of a block with an older schema.
const maxFilledBytes = 512

// addsLargeDefaults reports whether blocks that were written before next appended its columns must be
// rejected. A consuming segment stores a copy of an array or a document for each row, so a tiny block could
// take gigabytes. The defaults of earlier changes count too, because a block can be several versions old.
func addsLargeDefaults(old, next *schema.Schema) bool {
	size := func(s *schema.Schema) (n int) {
		for i := range s.Fields {
			if f := &s.Fields[i]; f.Type.Kind() == schema.KindList || f.Type.Kind() == schema.KindBytes {
				n += filledBytes(f)
			}
		}
		return n
	}
	return size(next) > max(size(old), maxFilledBytes)
}

// filledBytes returns the memory that the default of an added column takes in each row, or at least its encoded size.
// The encoding of an array can be much smaller than its elements, for example if they are NULL.
func filledBytes(f *schema.Field) int {
	if len(f.Missing) > maxFilledBytes {
		return len(f.Missing)
	}
	v, err := segment.MissingValue(f.Missing, f.Type)
	if err != nil {
		return maxFilledBytes + 1
	}
	return max(len(f.Missing), int(v.VariableBytes()))
}
