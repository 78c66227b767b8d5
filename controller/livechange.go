package controller

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// liveChange controls how the definition of an existing table changes.
type liveChange struct {
	// renamed maps new names of columns to old ones.
	renamed map[string]string
	// drop allows the schema to lack columns that the table has.
	drop bool
	// proved means that the broker has verified the rows, so columns may become notNull.
	proved bool
	// likeSchema is an older schema version whose dropped columns are restored.
	likeSchema uint32
	// other is the new definition of the other table of a hybrid pair. If it is nil, only renames
	// apply to that table's config.
	other *definition
	// name is the new table name, which the documents already use, or "".
	name string
	// words describes the change in the version history.
	words string
}

// checkConfig rejects config changes that an existing table does not support.
func (mgr *tablesService) checkConfig(ctx context.Context, def *schema.Table, next *schema.TableConfig) error {
	if err := schema.CheckChange(def.Config, next); err != nil {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: %v", oneLine(err))
	}
	if err := checkTreatedKey(def, next); err != nil {
		return err
	}
	if next.Encryption != def.Config.Encryption {
		if err := mgr.checkEncryption(next); err != nil {
			return err
		}
	}
	if err := mgr.checkKeyChange(ctx, def.Config.Encryption, next.Encryption); err != nil {
		return err
	}
	if err := mgr.checkAdded(ctx, def.Config, next); err != nil {
		return err
	}
	if placedOtherwise(def.Config, next) {
		return mgr.checkPlacement(ctx, def.Type, next)
	}
	if next.BrokerTenant != def.Config.BrokerTenant {
		return mgr.checkBrokers(next)
	}
	return nil
}

// checkTreatedKey rejects changing the privacy treatment of a key column in an upsert or temporal
// table. New rows and tombstones would no longer match the stored keys.
func checkTreatedKey(def *schema.Table, next *schema.TableConfig) error {
	var key []string
	if t := def.Config.Temporal; t != nil {
		key = t.Key
	} else if def.Config.Replaces() {
		key = def.Schema.PrimaryKey
	}
	ruleOf := func(cfg *schema.TableConfig, column string) schema.Protection {
		if i := slices.IndexFunc(cfg.Ingestion.Privacy, func(p schema.Protection) bool { return p.Column == column }); i >= 0 {
			return cfg.Ingestion.Privacy[i]
		}
		return schema.Protection{}
	}
	for _, column := range key {
		if a, b := ruleOf(def.Config, column), ruleOf(next, column); a.Treatment != b.Treatment || a.Key != b.Key || a.Length != b.Length || a.Step != b.Step {
			return api.Errorf(http.StatusUnprocessableEntity,
				"table config: ingestionConfig.privacyConfigs: cannot change the treatment of %q because it is part of the primary key; create a new table", column)
		}
	}
	return nil
}

// checkSchema rejects schema changes that would require rewriting rows.
func (l *liveChange) checkSchema(tab *pb.Table, next *schema.Schema, cfg *schema.TableConfig) error {
	old, _, err := schema.ParsePinotSchema(tab.SchemaJson)
	if err != nil {
		return err
	}
	names := map[string]string{} // old -> new
	for now, was := range l.renamed {
		names[was] = now
	}
	known := map[string]bool{}
	var dropped []string
	for i := range old.Fields {
		f := &old.Fields[i]
		name := f.Name
		if now, ok := names[f.Name]; ok {
			name = now
		}
		at := next.Index(name)
		if was, taken := l.renamed[name]; at < 0 || taken && was != f.Name {
			dropped = append(dropped, f.Name)
			continue
		}
		known[name] = true
		if l.proved {
			f.NotNull = next.Fields[at].NotNull
		}
		if err := schema.CheckField(f, &next.Fields[at]); err != nil {
			return conflict("schema %q: %v", next.Name, err)
		}
		if err := cfg.CheckComparisonType(name, f.Type, next.Fields[at].Type); err != nil {
			return conflict("schema %q: %v", next.Name, err)
		}
	}
	if len(dropped) > 0 && !l.drop {
		return conflict("schema %q: dropping column %s of table %q requires force=true; the data stays in the segments, and a rollback restores it",
			next.Name, strings.Join(dropped, ", "), typedName(tab))
	}
	for i := range next.Fields {
		if f := &next.Fields[i]; !known[f.Name] && f.NotNull && !l.proved {
			return conflict("schema %q: new column %q cannot be notNull, because existing rows have no value for it", next.Name, f.Name)
		}
	}
	if cfg.Temporal != nil {
		if err := cfg.Temporal.CheckHistory(old, next, names); err != nil {
			return api.Errorf(http.StatusUnprocessableEntity, "schema %q: %v", next.Name, err)
		}
	}
	if cfg.Replaces() {
		if err := schema.CheckKey(old, next, names); err != nil {
			return conflict("schema %q: %v", next.Name, err)
		}
	}
	if err := schema.Validate(cfg, next); err != nil {
		return invalid("schema: %v", oneLine(err))
	}
	return nil
}

// putSchema stores a schema and applies it to the tables that use it. create requires a new name,
// and drop allows dropping columns.
func (mgr *tablesService) putSchema(ctx context.Context, d *definition, create, drop bool) error {
	st := mgr.Cluster.State()
	old := st.Schema(d.name)
	if old != nil && string(old.Json) == string(d.schemaJSON) && !create {
		return nil
	}
	var cfg *schema.TableConfig
	for _, tab := range st.TablesNamed(d.name) {
		if tab.Name != d.name || old == nil {
			continue
		}
		def, err := api.DecodeTable(tab)
		if err != nil {
			return err
		}
		if err := (&liveChange{drop: drop}).checkSchema(tab, d.schema, def.Config); err != nil {
			return err
		}
		if err := mgr.checkExpressions(schema.NewTable(0, 0, def.Name, def.Type, d.schema, def.Config)); err != nil {
			return invalid("schema: %v", oneLine(err))
		}
		cfg = def.Config
	}
	cmd := &pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{
		Schema:  &pb.Schema{Name: d.name, Json: d.schemaJSON},
		Columns: columnNames(d.schema), Create: create, ExpectedVersion: old.GetVersion(), Keys: tableKeys(d.schema, cfg),
	}}}
	if t := logicalNamed(st, d.name); t != nil {
		view, err := mgr.defineLogical(ctx, t.config, d.schema, t)
		if err != nil {
			return err
		}
		cmd = batchOf([]*pb.Command{cmd, view}, "", "")
	}
	cmd.Key = newKey()
	_, err := mgr.Cluster.propose(ctx, cmd)
	return err
}

// updateTable changes the config of a live table.
func (mgr *tablesService) updateTable(ctx context.Context, tab *pb.Table, d *definition) error {
	if err := sameTable(tab, d); err != nil {
		return err
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return err
	}
	if was := def.Config.Encryption.Key; was != "" && d.config.Encryption.Key == "" {
		d.warnings = append(d.warnings, fmt.Sprintf("the config has no encryptionConfig.key: the table switches from key %s to the cluster key", was))
	}
	if repartitions(def, d) {
		_, err := mgr.changeTable(ctx, tab, d, liveChange{words: "partitionBy"})
		return err
	}
	if err := mgr.checkConfig(ctx, def, d.config); err != nil {
		return err
	}
	if err := mgr.checkTogether([]*definition{d}); err != nil {
		return err
	}
	if readsAnew(def, d.config) {
		_, err := mgr.changeTable(ctx, tab, d, liveChange{words: "config"})
		return err
	}
	_, err = mgr.Cluster.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
		TableId: tab.Id, ConfigJson: d.configJSON, Secrets: d.secrets, ExpectedVersion: tab.Version, Keys: tableKeys(d.schema, d.config),
	}}})
	if err == nil {
		mgr.Log.Info("table config changed", "table", d.table())
	}
	return err
}

// repartitions reports whether PARTITION BY of a temporal table changes. That needs a new schema
// version, which creates a commit and seals the consuming segment.
func repartitions(old *schema.Table, d *definition) bool {
	return d.config.Temporal != nil && !slices.Equal(old.PartitionBy(), d.config.Temporal.PartitionBy)
}

// readsAnew reports whether next derives different rows from the stream's records. That needs a new
// schema version, so that all replicas and replays of a segment use the same rules.
func readsAnew(def *schema.Table, next *schema.TableConfig) bool {
	return def.Config.Stream != nil && !def.Config.Ingestion.Equal(&next.Ingestion)
}

func sameTable(tab *pb.Table, d *definition) error {
	if d.name != tab.Name || string(d.typ) != tab.Type {
		return invalid("table config: the config is for table %q, not %q", d.table(), typedName(tab))
	}
	return nil
}

// redefine validates a new schema and config for a table. It returns the command that applies both
// atomically, or nil for a no-op.
func (mgr *tablesService) redefine(ctx context.Context, tab *pb.Table, d *definition, l liveChange) (*pb.Command, error) {
	if err := sameTable(l.called(tab), d); err != nil {
		return nil, err
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	if err := l.checkSchema(tab, d.schema, d.config); err != nil {
		return nil, err
	}
	if err := mgr.checkConfig(ctx, l.named(def), d.config); err != nil {
		return nil, err
	}
	cmd := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Change: l.words, Name: l.name, Proved: l.proved}
	cmd.NewIngestion, cmd.Lenient = readsAnew(l.named(def), d.config), turnsLenient(def, d.config)
	if other := mgr.Cluster.State().OtherHalf(tab); other != nil && l.other != nil {
		half, err := api.DecodeTable(other)
		if err != nil {
			return nil, err
		}
		cmd.NewIngestion = cmd.NewIngestion || readsAnew(l.named(half), l.other.config)
		cmd.Lenient = cmd.Lenient || turnsLenient(half, l.other.config)
	}
	if l.name != "" {
		cmd.SchemaJson = d.schemaJSON
	} else if !sameJSON(tab.SchemaJson, d.schemaJSON) || len(l.renamed) > 0 || repartitions(def, d) || cmd.NewIngestion {
		cmd.SchemaJson, cmd.Columns, cmd.Renamed, cmd.LikeSchema = d.schemaJSON, columnNames(d.schema), l.renamed, l.likeSchema
	}
	if shown := api.WithoutSecrets(tab); !sameJSON(shown.ConfigJson, d.configJSON) || !sameSecrets(api.TableSecrets(tab), d.secrets) {
		cmd.ConfigJson, cmd.Secrets = d.configJSON, d.secrets
	}
	if err := mgr.redefineOther(ctx, cmd, tab, d, l); err != nil {
		return nil, err
	}
	if cmd.SchemaJson == nil && cmd.ConfigJson == nil && cmd.Other == nil {
		return nil, nil
	}
	cmd.Keys = tableKeys(d.schema, d.config)
	return &pb.Command{Key: newKey(), Body: &pb.Command_ChangeTable{ChangeTable: cmd}}, nil
}

// called returns tab under its new name.
func (l *liveChange) called(tab *pb.Table) *pb.Table {
	if l.name == "" {
		return tab
	}
	return &pb.Table{Name: l.name, Type: tab.Type}
}

// named returns def with renamed columns in its config.
func (l *liveChange) named(def *schema.Table) *schema.Table {
	if len(l.renamed) == 0 {
		return def
	}
	t := *def
	t.Config = def.Config.Renamed(l.renamed)
	return &t
}

func sameSecrets(a, b schema.Secrets) bool {
	if len(a) != len(b) {
		return false
	}
	for k, v := range a {
		if b[k] != v {
			return false
		}
	}
	return true
}

// sameJSON reports whether two JSON documents have no differences.
func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	diff, err := diffJSON("", a, b)
	return err == nil && len(diff) == 0
}

// changeTable validates and applies a new definition, and returns the updated table.
func (mgr *tablesService) changeTable(ctx context.Context, tab *pb.Table, d *definition, l liveChange) (*pb.Table, error) {
	cmd, err := mgr.redefine(ctx, tab, d, l)
	if err != nil || cmd == nil {
		return tab, err
	}
	res, err := mgr.Cluster.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	out := &pb.Table{}
	if err := proto.Unmarshal(res.Result, out); err != nil {
		return nil, err
	}
	mgr.Log.Info("table changed", "table", typedName(tab), "version", out.Version, "change", l.words)
	return out, nil
}
