package loadcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/redact"
)

// findTable returns the target table. With --create, it first creates a table that does not exist.
func (in *ingestion) findTable(ctx context.Context) (*schema.Table, error) {
	name, err := in.targetName()
	if err != nil {
		return nil, err
	}
	def, err := in.c.Table(ctx, name)
	switch {
	case err == nil && in.opt.create:
		if err := in.checkDocuments(ctx, def); err != nil {
			return nil, err
		}
		fmt.Fprintf(in.out, "table %s already exists; its definition is unchanged\n", in.opt.table)
		return def, nil
	case !rest.HasStatus(err, http.StatusNotFound):
		return def, err
	case !in.opt.create:
		return nil, fmt.Errorf("%w; use --create to create it", err)
	}
	switch err := in.createTable(ctx); {
	case err == nil:
		in.created = true
		return in.c.Table(ctx, name)
	case rest.HasStatus(err, http.StatusConflict):
		// A concurrent command created the table, or the response to an earlier attempt was lost.
		if def, terr := in.c.Table(ctx, name); terr == nil {
			return def, in.checkDocuments(ctx, def)
		}
		return nil, err
	default:
		return nil, err
	}
}

// targetName returns the name of the table to load into. With --table-config, the name has the
// config's table type (OFFLINE or REALTIME) as a suffix, so that an existing table of the other
// type is not mistaken for the target.
func (in *ingestion) targetName() (string, error) {
	conf, err := readDocument(in.opt.tableConfig)
	if conf == nil || err != nil {
		return in.opt.table, err
	}
	_, _, typ, _, err := pinotconf.ParsePinotTable(conf)
	if err != nil {
		return "", fmt.Errorf("--table-config: %w", err)
	}
	name, named := schema.SplitTableName(in.opt.table)
	if named != "" && named != typ {
		return "", fmt.Errorf("--table-config describes a table of type %s, but --table names %s", typ, in.opt.table)
	}
	return name + "_" + string(typ), nil
}

// checkDocuments fails if --table-config or --schema differs from the existing table.
func (in *ingestion) checkDocuments(ctx context.Context, def *schema.Table) error {
	conf, err := readDocument(in.opt.tableConfig)
	if err != nil {
		return err
	}
	if conf != nil {
		if same, err := sameDocument(conf, def.Config.Raw, comparableConfig); err != nil {
			return fmt.Errorf("--table-config: %w", err)
		} else if !same {
			return fmt.Errorf("table %q exists with a different config; change it with alluvium apply, or omit --table-config", def.NameWithType())
		}
	}
	return in.checkSchema(ctx, def.Name)
}

// checkSchema fails if a schema was given and differs from that of an existing table.
func (in *ingestion) checkSchema(ctx context.Context, table string) error {
	given, err := readDocument(in.opt.schemaFile)
	if given == nil || err != nil {
		return err
	}
	var stored json.RawMessage
	if err := in.c.Call(ctx, http.MethodGet, "/schemas/"+url.PathEscape(table), nil, &stored); err != nil {
		return err
	}
	same, err := sameDocument(given, stored, func(doc []byte) (any, error) {
		s, _, err := pinotconf.ParsePinotSchema(doc)
		return s, err
	})
	if err != nil {
		return fmt.Errorf("--schema: %w", err)
	}
	if !same {
		return fmt.Errorf("table %q exists with a different schema; change it with alluvium apply, or omit --schema", table)
	}
	return nil
}

// sameDocument reports whether two documents are equal after parsing.
func sameDocument(a, b []byte, parse func([]byte) (any, error)) (bool, error) {
	x, err := parse(a)
	if err != nil {
		return false, err
	}
	y, err := parse(b)
	return reflect.DeepEqual(x, y), err
}

// comparableConfig parses a table config without its secrets, which controllers do not return.
func comparableConfig(doc []byte) (any, error) {
	doc, _, err := redact.HideSecrets(doc)
	if err != nil {
		return nil, err
	}
	cfg, _, _, _, err := pinotconf.ParsePinotTable(doc)
	if err == nil {
		cfg.Raw = nil
	}
	return cfg, err
}

// createTable creates the table from --schema and --table-config. A document that was not given is
// inferred from the files and printed. If neither was given, the definition is printed as SQL.
func (in *ingestion) createTable(ctx context.Context) error {
	sch, err := readDocument(in.opt.schemaFile)
	if err != nil {
		return err
	}
	conf, err := readDocument(in.opt.tableConfig)
	if err != nil {
		return err
	}
	name, _ := schema.SplitTableName(in.opt.table)
	if _, err := in.c.Table(ctx, name+"_"+string(schema.Realtime)); err == nil && conf != nil {
		return in.addOfflineTable(ctx, name, conf)
	} else if err != nil && !rest.HasStatus(err, http.StatusNotFound) {
		return err
	}
	if sch == nil || conf == nil {
		inf, err := file.Infer(ctx, in.inputs, file.InferOptions{Table: name, File: in.file, All: in.readAll})
		if err != nil {
			return err
		}
		for _, n := range inf.Notes {
			fmt.Fprintln(in.out, "note:", n)
		}
		if in.inferred = sch == nil; in.inferred {
			in.unused = inf.Skipped
		}
		switch {
		case sch != nil:
			conf = printInferred(in.out, "table config", inf.TableJSON)
		case conf != nil:
			sch = printInferred(in.out, "schema", inf.SchemaJSON)
		default:
			sch, conf = inf.SchemaJSON, inf.TableJSON
			if err := printSQL(in.out, inf); err != nil {
				return err
			}
		}
	}
	warnings, err := in.c.CreateOffline(ctx, name, sch, conf)
	if err != nil {
		return fmt.Errorf("could not create table %q: %w", name, err)
	}
	rest.Change{Status: "table " + name + " created", Warnings: warnings}.Print(in.out)
	return nil
}

// addOfflineTable adds an OFFLINE table to a REALTIME table, whose schema it shares.
func (in *ingestion) addOfflineTable(ctx context.Context, name string, conf json.RawMessage) error {
	// The parse error can be ignored, because targetName has already parsed conf successfully.
	if _, named, _, _, _ := pinotconf.ParsePinotTable(conf); named != name {
		return fmt.Errorf("--table-config describes table %q, not %q", named, name)
	}
	if err := in.checkSchema(ctx, name); err != nil {
		return err
	}
	var res rest.Change
	if err := in.c.Call(ctx, http.MethodPost, "/tables", conf, &res); err != nil {
		return fmt.Errorf("could not create table %s_OFFLINE: %w", name, err)
	}
	rest.Change{Status: "table " + name + "_OFFLINE created", Warnings: res.Warnings}.Print(in.out)
	return nil
}

// dropTable deletes a table that ingest created. It fails if another load is using the table or the
// table has segments.
func (in *ingestion) dropTable(ctx context.Context) error {
	// Use the name with its _OFFLINE suffix, so that a REALTIME table of the same name is not
	// affected.
	name := in.table.NameWithType()
	loads, err := in.c.Loads(ctx, name)
	if err != nil {
		return err
	}
	for _, l := range loads {
		if l.Status != "ABORTED" {
			return fmt.Errorf("batch load %d is still using table %q", l.ID, in.table.Name)
		}
	}
	// The controller eventually drops old loads from its list although their rows remain in the
	// table, so also check that the table has no segments.
	var segments []map[string][]string
	if err := in.c.Call(ctx, http.MethodGet, "/segments/"+url.PathEscape(name), nil, &segments); err != nil {
		return err
	}
	for _, s := range segments {
		for _, names := range s {
			if len(names) > 0 {
				return fmt.Errorf("table %q is not empty", in.table.Name)
			}
		}
	}
	if _, err := in.c.Table(ctx, in.table.Name+"_"+string(schema.Realtime)); err == nil {
		return in.c.Call(ctx, http.MethodDelete, "/tables/"+url.PathEscape(name), nil, nil)
	} else if !rest.HasStatus(err, http.StatusNotFound) {
		return err
	}
	return in.c.Call(ctx, http.MethodDelete, "/tableConfigs/"+url.PathEscape(in.table.Name), nil, nil)
}
