package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// definition is a validated schema, with or without a table config.
type definition struct {
	schema     *schema.Schema
	schemaJSON []byte
	config     *schema.TableConfig
	name       string
	typ        schema.TableType
	configJSON []byte // without its secrets
	secrets    schema.Secrets
	warnings   []string
}

func (d *definition) table() string { return d.name + "_" + string(d.typ) }

// readSchema parses a schema document.
func readSchema(b []byte) (*definition, error) {
	s, warnings, err := schema.ParsePinotSchema(b)
	if err != nil {
		return nil, invalid("schema: %v", oneLine(err))
	}
	if err := schema.CheckTableName(s.Name); err != nil {
		return nil, invalid("schema: schemaName %v", err)
	}
	return &definition{schema: s, schemaJSON: b, name: s.Name, warnings: warnings}, nil
}

// oneLine joins the lines of an error with semicolons.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// readTable parses and validates a table config against schemaJSON, or against the stored schema if
// that is nil. It removes secrets from the config, errors and warnings.
func (mgr *tablesService) readTable(configJSON, schemaJSON []byte) (*definition, error) {
	return mgr.readTableWith(mgr.keptSecrets(configJSON), configJSON, schemaJSON)
}

// readTableWith is like readTable, but fills masked secrets from kept.
func (mgr *tablesService) readTableWith(kept schema.Secrets, configJSON, schemaJSON []byte) (*definition, error) {
	full, err := schema.RestoreSecrets(configJSON, kept)
	if err != nil {
		return nil, invalid("table config: %v", oneLine(err))
	}
	shown, secrets, err := schema.HideSecrets(full)
	if err != nil {
		return nil, invalid("table config: %v", oneLine(err))
	}
	d, err := mgr.readWhole(full, schemaJSON)
	if err == nil {
		err = mgr.checkKeyName(d.config.Encryption.Key)
	}
	if err != nil {
		return nil, redacted(err, secrets)
	}
	d.configJSON, d.secrets = shown, secrets
	for i := range d.warnings {
		d.warnings[i] = secrets.Redact(d.warnings[i])
	}
	return d, nil
}

// checkExpressions validates a table's SQL expressions and checks that all instances support its
// privacy rules.
func (mgr *tablesService) checkExpressions(t *schema.Table) error {
	if len(t.Config.Ingestion.Privacy) > 0 {
		if err := mgr.Cluster.allKnow("privacyConfigs", func(in *pb.Instance) bool { return in.CommandVersion >= state.WithPrivacy }); err != nil {
			return err
		}
	}
	if mgr.CheckTable == nil {
		return nil
	}
	return errors.Join(mgr.CheckTable(t), mgr.checkViewQuery(t))
}

// keptSecrets returns the secrets of the existing table that a config names.
func (mgr *tablesService) keptSecrets(configJSON []byte) schema.Secrets {
	var doc struct {
		TableName string `json:"tableName"`
		TableType string `json:"tableType"`
	}
	if json.Unmarshal(configJSON, &doc) != nil { // reported when the config is parsed
		return nil
	}
	name, typ := schema.SplitTableName(doc.TableName)
	return api.TableSecrets(mgr.Cluster.State().TableOfType(name, strings.ToUpper(cmp.Or(string(typ), doc.TableType))))
}

func redacted(err error, secrets schema.Secrets) error {
	var e *api.Error
	if errors.As(err, &e) {
		return &api.Error{Code: e.Code, Message: secrets.Redact(e.Message)}
	}
	return errors.New(secrets.Redact(err.Error()))
}

// readWhole parses and validates a config that includes its secrets. It continues after errors, so
// that all are reported together.
func (mgr *tablesService) readWhole(configJSON, schemaJSON []byte) (*definition, error) {
	cfg, name, typ, warnings, faults := schema.ParseFaultyPinotTable(configJSON)
	d, err := schemaFor(mgr.Cluster.State(), name, schemaJSON)
	switch {
	case faults != nil && err != nil && schemaJSON != nil && name != "":
		return nil, invalid("%v; table config: %v", err, oneLine(faults))
	case faults != nil && (cfg == nil || err != nil):
		return nil, invalid("table config: %v", oneLine(faults))
	case err != nil:
		return nil, err
	}
	faults = errors.Join(faults, schema.Validate(cfg, d.schema), mgr.checkExpressions(schema.NewTable(0, 0, name, typ, d.schema, cfg)))
	if cfg.Encryption.SSE != "" && mgr.DeepStore != nil && !strings.HasPrefix(mgr.DeepStore.URI(""), "s3:") {
		faults = errors.Join(faults, errors.New("encryptionConfig requires an S3 deep store, but the deep store is a directory"))
	}
	if faults != nil {
		return nil, invalid("table config: %v", oneLine(errors.Join(faults, mgr.placementFault(name, typ, cfg))))
	}
	d.config, d.typ, d.configJSON = cfg, typ, configJSON
	d.warnings = append(warnings, d.warnings...)
	return d, nil
}

// placementFault returns the placement error of a new table, to be reported with its other errors.
func (mgr *tablesService) placementFault(name string, typ schema.TableType, cfg *schema.TableConfig) error {
	st := mgr.Cluster.State()
	if st.TableOfType(name, string(typ)) != nil {
		return nil
	}
	if why := assign.RulesFor(typ, cfg).Check(mgr.Placement.survey(mgr.Ctx, st)); why != "" {
		return errors.New(why)
	}
	return nil
}

// schemaFor reads the schema of a table: the given one, or that of the state when nil.
func schemaFor(st *state.State, name string, schemaJSON []byte) (*definition, error) {
	if schemaJSON == nil {
		sch := st.Schema(name)
		if sch == nil {
			return nil, notFound("table config: tableName: schema %q does not exist; create it first%s", name, didYouMean(name, schemaNames(st)))
		}
		schemaJSON = sch.Json
	}
	d, err := readSchema(schemaJSON)
	if err == nil && d.name != name {
		return nil, invalid("table config: tableName %q and schemaName %q differ", name, d.name)
	}
	return d, err
}

func schemaNames(st *state.State) []string {
	var out []string
	for s := range st.Schemas() {
		out = append(out, s.Name)
	}
	return out
}

func didYouMean(name string, candidates []string) string {
	if near, ok := sqlerr.Nearest(name, candidates); ok && near != name {
		return ", did you mean " + near + "?"
	}
	return ""
}

func columnNames(s *schema.Schema) []string {
	out := make([]string, len(s.Fields))
	for i := range s.Fields {
		out[i] = s.Fields[i].Name
	}
	return out
}

// tableKeys returns the keys of a definition.
func tableKeys(s *schema.Schema, cfg *schema.TableConfig) *pb.TableKeys {
	out := &pb.TableKeys{}
	for _, u := range s.KeysOf(s.Name, cfg != nil && cfg.UniqueKey) {
		out.Unique = append(out.Unique, &pb.KeyColumns{Columns: u.Columns})
	}
	for i := range s.ForeignKeys {
		f := &s.ForeignKeys[i]
		out.References = append(out.References, &pb.KeyReference{Name: f.Name, Table: cmp.Or(f.Table, s.Name), Columns: f.Keys})
	}
	return out
}

// createCommand returns the command that creates a table and, if withSchema is set, its schema.
func createCommand(d *definition, withSchema bool) *pb.Command {
	cmd := &pb.CreateTable{
		Lenient: lenient(d.config),
		Table: &pb.Table{Name: d.name, Type: string(d.typ), SchemaJson: d.schemaJSON, ConfigJson: d.configJSON, Secrets: d.secrets, Temporal: d.config.Temporal != nil,
			Keys: tableKeys(d.schema, d.config)},
		Columns: columnNames(d.schema),
	}
	if withSchema {
		cmd.Schema = &pb.Schema{Name: d.name, Json: d.schemaJSON}
	}
	return &pb.Command{Key: newKey(), Body: &pb.Command_CreateTable{CreateTable: cmd}}
}

// checkNew checks a new table against the cluster: its encryption key, the available servers and
// their versions.
func (mgr *tablesService) checkNew(ctx context.Context, d *definition) error {
	if err := mgr.checkKeyChange(ctx, schema.Encryption{}, d.config.Encryption); err != nil {
		return err
	}
	return cmp.Or(mgr.checkPlacement(ctx, d.typ, d.config), mgr.checkAdded(ctx, &schema.TableConfig{}, d.config))
}

// createTable validates and creates a table.
func (mgr *tablesService) createTable(ctx context.Context, d *definition, withSchema bool) (*pb.Table, error) {
	if err := mgr.checkTogether([]*definition{d}); err != nil {
		return nil, err
	}
	if err := mgr.checkNew(ctx, d); err != nil {
		return nil, err
	}
	res, err := mgr.Cluster.propose(ctx, createCommand(d, withSchema))
	if err != nil {
		return nil, err
	}
	tab := &pb.Table{}
	if err := proto.Unmarshal(res.Result, tab); err != nil {
		return nil, err
	}
	mgr.Log.Info("table created", "table", d.table(), "id", tab.Id)
	return tab, nil
}

// createTables atomically creates one table or a hybrid pair, with the schema.
func (mgr *tablesService) createTables(ctx context.Context, list []*definition) error {
	if len(list) == 1 {
		_, err := mgr.createTable(ctx, list[0], true)
		return err
	}
	all := &pb.Batch{}
	for _, d := range list {
		if err := mgr.checkNew(ctx, d); err != nil {
			return err
		}
		all.Commands = append(all.Commands, createCommand(d, true))
	}
	if err := mgr.checkTogether(list); err != nil {
		return err
	}
	_, err := mgr.Cluster.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_Batch{Batch: all}})
	if err == nil {
		mgr.Log.Info("hybrid table created", "table", list[0].name)
	}
	return err
}

// EnsureTable creates a table and its schema from Pinot JSON documents, unless a table of that name
// and type exists.
func (c *Controller) EnsureTable(ctx context.Context, schemaJSON, tableJSON []byte) (created bool, err error) {
	if err := c.WaitReady(ctx); err != nil {
		return false, err
	}
	d, err := c.tables.readTable(tableJSON, schemaJSON)
	if err != nil {
		return false, err
	}
	if c.State().TableOfType(d.name, string(d.typ)) != nil {
		return false, nil
	}
	_, err = c.tables.createTable(ctx, d, true)
	if errors.Is(err, api.ErrConflict) && c.State().TableOfType(d.name, string(d.typ)) != nil {
		return false, nil
	}
	return err == nil, err
}

// deleteTable drops a table and its data. A non-empty typ selects one table of a hybrid pair.
func (mgr *tablesService) deleteTable(ctx context.Context, name, typ string) error {
	if err := inLogicalTable(mgr.Cluster.State(), name, typ); err != nil {
		return err
	}
	if typ != "" && len(mgr.Cluster.State().TablesNamed(name)) == 1 {
		typ = "" // older controllers do not support the field
	}
	_, err := mgr.Cluster.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name, Type: typ}}})
	if err == nil {
		mgr.Log.Info("table deleted", "table", name, "type", typ)
	}
	return err
}

func (mgr *tablesService) deleteSchema(ctx context.Context, name string) error {
	if logicalNamed(mgr.Cluster.State(), name) != nil {
		return conflict("the schema is used by logical table %q: delete the logical table first", name)
	}
	_, err := mgr.Cluster.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: name}}})
	return err
}
