// Package tables validates and applies changes to schemas and to physical and logical tables. The
// HTTP API, SQL DDL and `alluvium apply` all use it, so they enforce the same rules.
//
// Boundaries maintains the time boundary of hybrid tables. Queries read rows up to and including
// the boundary from the OFFLINE table, and later rows from the REALTIME table, so the boundary must
// move without missing or duplicating a row. KeyMonitor locks tables whose encryption key is
// revoked, and propagates keys to materialized views. OffsetMover skips or rewinds stream
// partitions, and pauses upsert tables whose stream is repartitioned.
package tables

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/security/redact"
)

// Manager validates and applies changes to tables and schemas.
// Set its exported fields before use; options are documented in controller.Config.
type Manager struct {
	Cluster   *proposer.Proposer
	Liveness  *members.Tracker
	Authz     *authz.Authorizer
	Placement *placement.Manager
	Records   *status.RecordLimit
	Budget    resource.StateBudget

	Log           *slog.Logger
	Ctx           context.Context // cancelled at shutdown
	DeepStore     objstore.Store
	Keys          *keyring.Ring // encryption keys; nil if this controller has none
	Now           func() time.Time
	CheckTable    func(*schema.Table) error
	TableNames    func(sql string) ([]string, error)
	RenameColumns schema.ExpressionRenamer
	ReadsOnly     func(sql string) bool
	// Commits serializes the DDL of each user whose definitions are limited. It needs one slot per user.
	Commits resource.KeyedSlots
}

// Definition is a validated schema, with or without a table config.
type Definition struct {
	Schema *schema.Schema
	// Stored is Schema in the form that the cluster state stores.
	Stored *pb.Schema
	// byName is true if the schema comes from Pinot's API, which has no IDs. Its columns and
	// constraints then take their IDs from the table that it is applied to; see matchTo.
	byName bool
	// schemaVersion is the version of the stored schema that Schema was read from, or 0.
	schemaVersion uint32
	Config        *schema.TableConfig
	Name          string
	Type          schema.TableType
	ConfigJSON    []byte // the table config, with its secrets removed
	secrets       redact.Secrets
	streamEnds    []*pb.StreamEnd // set by CheckStream
	Warnings      []string
}

// TypedName returns the table name with its type suffix.
func (d *Definition) TypedName() string { return d.Name + "_" + string(d.Type) }

// ParseSchema parses a Pinot schema document.
func ParseSchema(document []byte) (*Definition, error) {
	s, warnings, err := pinotconf.ParsePinotSchema(document)
	if err != nil {
		return nil, apierr.Invalid("schema: %v", apierr.OneLine(err))
	}
	stored := clusterstate.EncodeSchema(s)
	stored.Document = document
	d, err := definitionOf(stored)
	if err != nil {
		return nil, err
	}
	d.byName, d.Warnings = true, warnings
	return d, nil
}

// definitionOf validates a schema that is in its stored form.
func definitionOf(stored *pb.Schema) (*Definition, error) {
	s, err := clusterstate.DecodeSchema(stored)
	if err == nil {
		err = pinotconf.CheckSchema(s)
	}
	if err != nil {
		return nil, apierr.Invalid("schema: %v", apierr.OneLine(err))
	}
	if err := schema.CheckTableName(s.Name); err != nil {
		return nil, apierr.Invalid("schema: schemaName %v", err)
	}
	return &Definition{Schema: s, Stored: stored, Name: s.Name}, nil
}

// matchTo returns d as the successor of old, a table's current schema or nil for a new table. A schema
// from Pinot's API gets its IDs here, and its key gets a name if it has none.
func (d *Definition) matchTo(old *pb.Schema) (*Definition, error) {
	was, err := clusterstate.DecodeSchema(old)
	if err != nil {
		return nil, err
	}
	out, s := *d, d.Schema.Clone()
	if d.byName {
		pinotconf.MatchByName(s, was)
	}
	if len(s.PrimaryKey) > 0 || d.Config != nil && d.Config.Temporal != nil {
		s.PrimaryKeyName = s.PrimaryKeyNameOf(s.Name)
	}
	// An earlier version that is restored must not make the IDs of later ones available again.
	s.NextColumnID, s.NextConstraintID = max(s.NextColumnID, was.NextColumnID), max(s.NextConstraintID, was.NextConstraintID)
	s.AssignIDs()
	out.Schema, out.Stored = s, clusterstate.EncodeSchema(s)
	out.Stored.Document = d.Stored.Document
	return &out, nil
}

// DefineAs is like Define for a config and schema of tab, but replaces the table name in both.
func (mgr *Manager) DefineAs(name string, tab *pb.Table, configJSON []byte, s *pb.Schema) (*Definition, error) {
	s, err := RenamedSchema(s, name)
	if err != nil {
		return nil, err
	}
	if configJSON, err = pinotconf.RenameTable(configJSON, name); err != nil {
		return nil, err
	}
	return mgr.Define(tab, configJSON, s)
}

// RenamedSchema returns a copy of s for a table with another name.
func RenamedSchema(s *pb.Schema, name string) (_ *pb.Schema, err error) {
	s = proto.CloneOf(s)
	if len(s.Document) > 0 && s.Name != name {
		s.Document, err = pinotconf.RenameSchema(s.Document, name)
	}
	s.Name = name
	return s, err
}

// Parse parses and validates a table config against a Pinot schema document, or against the stored
// schema if that is nil. It removes secrets from the config, errors and warnings.
func (mgr *Manager) Parse(configJSON, schemaJSON []byte) (*Definition, error) {
	st := mgr.Cluster.State()
	d, err := mgr.parse(mgr.storedTable(configJSON), configJSON, func(name string) (*Definition, error) {
		if schemaJSON == nil {
			return storedDefinition(st, name)
		}
		return ParseSchema(schemaJSON)
	})
	if err != nil {
		return nil, err
	}
	// A new table shares the IDs of the other table of its hybrid pair.
	return d.matchTo(st.TableByName(d.Name).GetSchema())
}

// Define is like Parse for a schema that has IDs. The values of the config's masked secrets come from stored,
// which may be nil.
func (mgr *Manager) Define(stored *pb.Table, configJSON []byte, s *pb.Schema) (*Definition, error) {
	return mgr.parse(stored, configJSON, func(string) (*Definition, error) { return definitionOf(s) })
}

// schemaSource returns the schema for the table config with the given table name.
type schemaSource func(table string) (*Definition, error)

func (mgr *Manager) parse(stored *pb.Table, configJSON []byte, source schemaSource) (*Definition, error) {
	full, err := redact.RestoreSecrets(configJSON, stored.GetSecrets())
	if err != nil {
		return nil, apierr.Invalid("table config: %v", apierr.OneLine(err))
	}
	shown, secrets, err := redact.HideSecrets(full)
	if err != nil {
		return nil, apierr.Invalid("table config: %v", apierr.OneLine(err))
	}
	d, err := mgr.parseUnredacted(full, source)
	if err == nil {
		err = mgr.checkKeyName(d.Config.Encryption.Key)
	}
	if len(secrets) > 0 && (err != nil || len(d.Warnings) > 0) {
		// Messages quote the caller's text, so redacting them would tell the caller which of its guesses is
		// a secret. The messages about the config with placeholders need no redaction.
		switch public, publicErr := mgr.parseUnredacted(shown, source); {
		case err != nil && publicErr != nil:
			return nil, publicErr
		case publicErr != nil:
			d.Warnings = nil
		case err == nil:
			d.Warnings = public.Warnings
		}
	}
	if err != nil {
		return nil, redacted(err, secrets)
	}
	if !bytes.Equal(full, configJSON) {
		if err := checkSameDestinations(stored, configJSON, d.Config.Stream); err != nil {
			return nil, err
		}
	}
	d.ConfigJSON, d.secrets = shown, secrets
	return d, nil
}

// checkExpressions validates a table's SQL expressions.
func (mgr *Manager) checkExpressions(t *schema.Table) error {
	if mgr.CheckTable == nil {
		return nil
	}
	return errors.Join(mgr.CheckTable(t), mgr.checkViewQuery(t))
}

// storedTable returns the existing table that a config names, or nil.
func (mgr *Manager) storedTable(configJSON []byte) *pb.Table {
	var doc map[string]any // a struct would also match keys in another case, which the parser ignores
	if json.Unmarshal(configJSON, &doc) != nil {
		// The syntax error is reported later, when the whole config is parsed.
		return nil
	}
	tableName, _ := doc["tableName"].(string)
	tableType, _ := doc["tableType"].(string)
	name, typ := schema.SplitTableName(tableName)
	return mgr.Cluster.State().TableOfType(name, strings.ToUpper(cmp.Or(string(typ), tableType)))
}

func redacted(err error, secrets redact.Secrets) error {
	var e *api.Error
	if errors.As(err, &e) {
		return &api.Error{Code: e.Code, Message: secrets.Redact(e.Message)}
	}
	return errors.New(secrets.Redact(err.Error()))
}

// parseUnredacted parses and validates a config that includes its secrets. It continues after errors, so
// that all are reported together.
func (mgr *Manager) parseUnredacted(configJSON []byte, source schemaSource) (*Definition, error) {
	cfg, name, typ, warnings, faults := pinotconf.ParsePartialPinotTable(configJSON)
	d, err := source(name)
	if err == nil && d.Name != name {
		err = apierr.Invalid("table config: tableName %q and schemaName %q differ", name, d.Name)
	}
	switch {
	case faults != nil && errors.Is(err, api.ErrInvalid) && name != "":
		return nil, apierr.Invalid("%v; table config: %v", err, apierr.OneLine(faults))
	case faults != nil && (cfg == nil || err != nil):
		return nil, apierr.Invalid("table config: %v", apierr.OneLine(faults))
	case err != nil:
		return nil, err
	}
	faults = errors.Join(faults, pinotconf.Validate(cfg, d.Schema), mgr.checkExpressions(schema.NewTable(0, 0, name, typ, d.Schema, cfg)))
	if cfg.Encryption.SSE != "" && !strings.HasPrefix(mgr.DeepStore.URI(""), "s3:") {
		faults = errors.Join(faults, errors.New("encryptionConfig requires an S3 deep store, but this cluster uses a local directory as its deep store"))
	}
	if faults != nil {
		return nil, apierr.Invalid("table config: %v", apierr.OneLine(errors.Join(faults, mgr.placementError(name, typ, cfg))))
	}
	d.Config, d.Type, d.ConfigJSON = cfg, typ, configJSON
	d.Warnings = append(warnings, d.Warnings...)
	return d, nil
}

// placementError returns the placement error of a new table, to be reported with its other errors.
func (mgr *Manager) placementError(name string, typ schema.TableType, cfg *schema.TableConfig) error {
	st := mgr.Cluster.State()
	if st.TableOfType(name, string(typ)) != nil {
		return nil
	}
	if why := assign.RulesFor(typ, cfg).Check(mgr.Placement.Survey(mgr.Ctx, st)); why != "" {
		return errors.New(why)
	}
	return nil
}

// storedDefinition returns the stored schema for the table with the given name.
func storedDefinition(st *state.State, name string) (*Definition, error) {
	stored := st.Schema(name)
	if stored == nil {
		return nil, apierr.NotFound("table config: tableName: schema %q does not exist; create it first%s",
			name, apierr.DidYouMean(name, lookup.SchemaNames(st)))
	}
	d, err := definitionOf(stored)
	if err != nil {
		return nil, err
	}
	d.byName, d.schemaVersion = true, stored.Version
	return d, nil
}

// CreateCommand returns the command that creates a table.
func CreateCommand(d *Definition) *pb.Command {
	cmd := &pb.CreateTable{
		Table: &pb.Table{
			Name:       d.Name,
			Type:       string(d.Type),
			Schema:     d.Stored,
			ConfigJson: d.ConfigJSON,
			Secrets:    d.secrets,
			Temporal:   d.Config.Model() == schema.ModelTemporal,
			UniqueKey:  d.Config.UniqueKey,
			LastBucket: uint32(max(d.Config.Buckets, 1) - 1),
			StreamEnds: d.streamEnds,
		},
		ExpectedSchemaVersion: d.schemaVersion,
	}
	return &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_CreateTable{CreateTable: cmd}}
}

// CheckNew checks a new table against the cluster: its encryption key, the available servers and
// their versions.
func (mgr *Manager) CheckNew(ctx context.Context, d *Definition) error {
	if err := cmp.Or(mgr.checkKeyChange(ctx, schema.Encryption{}, d.Config.Encryption), mgr.checkCounterpartOwner(ctx, d)); err != nil {
		return err
	}
	return cmp.Or(mgr.CheckPlacement(ctx, d.Type, d.Config), CheckViewAuthor(ctx, &schema.TableConfig{}, d.Config))
}

// Create validates and creates a table.
func (mgr *Manager) Create(ctx context.Context, d *Definition) (*pb.Table, error) {
	if err := mgr.CheckHybrid([]*Definition{d}); err != nil {
		return nil, err
	}
	if err := mgr.CheckNew(ctx, d); err != nil {
		return nil, err
	}
	res, err := mgr.Cluster.Propose(ctx, CreateCommand(d))
	if err != nil {
		return nil, err
	}
	tab := &pb.Table{}
	if err := proto.Unmarshal(res.Result, tab); err != nil {
		return nil, err
	}
	mgr.Log.Info("table created", "table", d.TypedName(), "id", tab.Id)
	return tab, nil
}

// CreateAll atomically creates one table or a hybrid pair, with the schema.
func (mgr *Manager) CreateAll(ctx context.Context, list []*Definition) error {
	if len(list) == 1 {
		_, err := mgr.Create(ctx, list[0])
		return err
	}
	all := &pb.Batch{}
	for _, d := range list {
		if err := mgr.CheckNew(ctx, d); err != nil {
			return err
		}
		all.Commands = append(all.Commands, CreateCommand(d))
	}
	if err := mgr.CheckHybrid(list); err != nil {
		return err
	}
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_Batch{Batch: all}})
	if err == nil {
		mgr.Log.Info("hybrid table created", "table", list[0].Name)
	}
	return err
}

// DeleteTable drops a table and its data. A non-empty typ selects one table of a hybrid pair.
func (mgr *Manager) DeleteTable(ctx context.Context, name, typ string) error {
	if err := CheckNotInLogical(mgr.Cluster.State(), name, typ); err != nil {
		return err
	}
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name, Type: typ}}})
	if err == nil {
		mgr.Log.Info("table deleted", "table", name, "type", typ)
	}
	return err
}

// DeleteSchema deletes a schema that no table uses.
func (mgr *Manager) DeleteSchema(ctx context.Context, name string) error {
	if FindLogical(mgr.Cluster.State(), name) != nil {
		return apierr.Conflict("the schema is used by logical table %q: delete the logical table first", name)
	}
	_, err := mgr.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: name}}})
	return err
}
