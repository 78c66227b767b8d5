package tableapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tables"
)

func (h *Handlers) versionRoutes() []httpapi.Route {
	const table = "/v1/tables/{table}"
	dryRun := [2]string{"dryRun", "if true, show the differences without applying them"}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    table + "/versions",
			Summary: "List the versions of a table definition, with author and time",
			Out:     versionList{},
			Handle:  h.Resolve.ForTable(h.tableVersions),
		},
		{
			Method:  "GET",
			Path:    table + "/versions/{version}",
			Summary: "Get a version of a table definition",
			Out:     versionDoc{},
			Handle:  h.Resolve.ForTable(h.tableVersion),
		},
		{Method: "GET", Path: table + "/diff", Summary: "Compare two versions of a table definition", Out: versionDiff{}, Handle: h.diffVersions,
			Params: [][2]string{{"from", "version number; default: the previous version"}, {"to", "version number; default: the current version"}}},
		{
			Method:  "POST",
			Path:    table + "/rollback",
			Summary: "Roll a table back to an earlier definition",
			Out:     versionDiff{},
			Handle:  h.Resolve.ForTable(h.rollback),
			Params:  [][2]string{{"version", "version to roll back to; default: the previous version"}, dryRun},
		},
		{
			Method:  "POST",
			Path:    table + "/columns/{column}/rename",
			Summary: "Rename a column of a live table, and update the references to the column in the table config",
			Out:     versionDiff{},
			Handle:  h.Resolve.ForTable(h.renameColumn),
			Params:  [][2]string{{"to", "new column name; the field name in source records does not change"}, dryRun},
		},
	}
}

// versionInfo describes a version of a table definition, without its schema and config.
type versionInfo struct {
	Version       uint32 `json:"version"`
	SchemaVersion uint32 `json:"schemaVersion"`
	Time          int64  `json:"timeMillis"`
	User          string `json:"user"` // who made the change; "" if it was automatic or the user is unknown
	Change        string `json:"change"`
}

type versionList struct {
	Table    string        `json:"table"`
	Current  uint32        `json:"current"`
	Versions []versionInfo `json:"versions"`
	// DroppedColumns has the lowercase names of the columns that only earlier versions have.
	DroppedColumns []string `json:"droppedColumns,omitempty"`
}

type versionDoc struct {
	versionInfo
	Schema json.RawMessage `json:"schema"`
	Config json.RawMessage `json:"config"`
}

// versionDiff describes a planned or applied change of a table definition.
type versionDiff struct {
	Status      string            `json:"status"`
	Table       string            `json:"table"`
	From        uint32            `json:"from"`
	To          uint32            `json:"to"` // table version after the change; 0 in a dry run
	DryRun      bool              `json:"dryRun"`
	Differences []rest.Difference `json:"differences"`
	Warnings    []string          `json:"warnings"`
}

func infoOfVersion(v *pb.TableVersion) versionInfo {
	return versionInfo{v.Version, v.SchemaVersion, v.TimeMicros / 1000, v.User, v.Change}
}

func (h *Handlers) tableVersions(_ *http.Request, tab *pb.Table) (any, error) {
	out := versionList{Table: tab.Name, Current: tab.Version, Versions: []versionInfo{}}
	out.DroppedColumns = slices.Sorted(maps.Keys(clusterstate.DroppedColumns(tab)))
	for v := range h.Cluster.State().TableVersions(tab.Id) {
		if !v.Intermediate {
			out.Versions = append(out.Versions, infoOfVersion(v))
		}
	}
	return out, nil
}

// definitionAt returns a version of a table definition, or version def if number is "".
func (h *Handlers) definitionAt(tab *pb.Table, number string, def uint32) (*pb.TableVersion, error) {
	n := uint64(def)
	if number != "" {
		var err error
		if n, err = strconv.ParseUint(number, 10, 32); err != nil {
			return nil, apierr.Invalid("version must be a number, not %q", number)
		}
	}
	if v := h.Cluster.State().TableVersion(tab.Id, uint32(n)); v != nil && !v.Intermediate {
		return v, nil
	}
	return nil, apierr.NotFound("version %d of table %q does not exist; see /v1/tables/%s/versions", n, tab.Name, tab.Name)
}

// previousVersion returns the version of a table that users saw before the given one, or that one if there is none.
func (h *Handlers) previousVersion(tab *pb.Table, version uint32) uint32 {
	previous := version
	for v := range h.Cluster.State().TableVersions(tab.Id) {
		if v.Version < version && !v.Intermediate {
			previous = v.Version
		}
	}
	return previous
}

func (h *Handlers) tableVersion(r *http.Request, tab *pb.Table) (any, error) {
	v, err := h.definitionAt(tab, r.PathValue("version"), 0)
	if err != nil {
		return nil, err
	}
	schemaJSON, err := clusterstate.SchemaDocument(v.Schema)
	return versionDoc{infoOfVersion(v), schemaJSON, v.ConfigJson}, err
}

func (h *Handlers) diffVersions(r *http.Request) (any, error) {
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	to, err := h.definitionAt(tab, q.Get("to"), tab.Version)
	if err != nil {
		return nil, err
	}
	from, err := h.definitionAt(tab, q.Get("from"), h.previousVersion(tab, to.Version))
	if err != nil {
		return nil, err
	}
	out := versionDiff{Status: "compared", Table: tab.Name, From: from.Version, To: to.Version, Warnings: []string{}}
	out.Differences, err = diffDefinition(from, to.Schema, to.ConfigJson)
	return out, err
}

// diffDefinition compares a table definition with another schema and config.
func diffDefinition(from *pb.TableVersion, s *pb.Schema, configJSON []byte) ([]rest.Difference, error) {
	a, err := diffSchemas(from.Schema, s)
	if err != nil {
		return nil, err
	}
	b, err := jsondoc.Diff("config", from.ConfigJson, configJSON)
	return append(append([]rest.Difference{}, a...), b...), err
}

// diffSchemas compares the Pinot documents of two schemas.
func diffSchemas(from, to *pb.Schema) ([]rest.Difference, error) {
	a, errFrom := clusterstate.SchemaDocument(from)
	b, errTo := clusterstate.SchemaDocument(to)
	if err := errors.Join(errFrom, errTo); err != nil {
		return nil, err
	}
	return jsondoc.Diff("schema", a, b)
}

// changeTable applies a new table definition, unless the request is a dry run, and returns how it
// differs from the current one.
func (h *Handlers) changeTable(r *http.Request, tab *pb.Table, d *tables.Definition, o tables.ChangeOptions) (any, error) {
	dryRun, err := httpapi.BoolParam(r, "dryRun", false)
	if err != nil {
		return nil, err
	}
	if err := h.Tables.KeepErasures(tab, d, o); err != nil { // before the differences are computed
		return nil, err
	}
	out := versionDiff{Table: tab.Name, From: tab.Version, DryRun: dryRun, Warnings: append([]string{}, d.Warnings...)}
	now := &pb.TableVersion{Schema: tab.Schema, ConfigJson: tab.ConfigJson}
	if out.Differences, err = diffDefinition(now, d.Stored, d.ConfigJSON); err != nil {
		return nil, err
	}
	if o.Other != nil {
		if other := h.Cluster.State().Counterpart(tab); other != nil {
			more, err := jsondoc.Diff(strings.ToLower(other.Type)+".config", other.ConfigJson, o.Other.ConfigJSON)
			if err != nil {
				return nil, err
			}
			out.Differences = append(out.Differences, more...)
		}
	}
	if dryRun {
		out.Status = "nothing was changed"
		_, err := h.Tables.PlanChange(r.Context(), tab, d, o)
		return out, err
	}
	if err := h.checkNewStream(r, tab, d); err != nil {
		return nil, err
	}
	tab, err = h.Tables.Change(r.Context(), tab, d, o)
	if err != nil {
		return nil, err
	}
	out.To, out.Status = tab.Version, "TableConfigs updated for "+tab.Name
	return out, nil
}

// rollback reapplies an older definition as a new version. It restores dropped columns with their
// data, and drops columns added since. The table keeps its current name.
func (h *Handlers) rollback(r *http.Request, tab *pb.Table) (any, error) {
	v, err := h.definitionAt(tab, r.URL.Query().Get("version"), h.previousVersion(tab, tab.Version))
	if err != nil {
		return nil, err
	}
	if err := h.checkNotConverted(tab, v); err != nil {
		return nil, err
	}
	var d *tables.Definition
	s, warnings := h.Tables.RestorableSchema(tab, v)
	if s.GetName() == tab.Schema.GetName() {
		d, err = h.Tables.Define(tab, v.ConfigJson, s)
	} else {
		d, err = h.Tables.DefineAs(tab.Name, tab, v.ConfigJson, s)
	}
	if err != nil {
		return nil, err
	}
	d.Warnings = append(d.Warnings, warnings...)
	return h.changeTable(r, tab, d, tables.ChangeOptions{
		AllowDrop:   true,
		Restore:     true,
		Description: fmt.Sprintf("rollback to version %d", v.Version),
	})
}

// checkNotConverted rejects a rollback to a version with a column that has since been converted. The old column lacks
// every value that was written after the conversion.
func (h *Handlers) checkNotConverted(tab *pb.Table, target *pb.TableVersion) error {
	for v := range h.Cluster.State().TableVersions(tab.Id) {
		for _, id := range v.ConvertedColumns {
			if c := clusterstate.ColumnOf(target.Schema, id); c != nil {
				return apierr.Conflict("cannot roll table %q back to version %d: version %d converted the values of column %q, "+
					"and a rollback cannot convert them back; use ALTER TABLE", tab.Name, target.Version, v.Version, c.Name)
			}
		}
	}
	return nil
}

func (h *Handlers) renameColumn(r *http.Request, tab *pb.Table) (any, error) {
	old, now := r.PathValue("column"), r.URL.Query().Get("to")
	if now == "" || now == old {
		return nil, apierr.Invalid(`parameter "to" must be a new name for column %q`, old)
	}
	s, err := clusterstate.DecodeSchema(tab.Schema)
	switch {
	case err != nil:
		return nil, err
	case s.Index(old) < 0:
		return nil, apierr.NotFound("schema %q has no column %q%s", s.Name, old, apierr.DidYouMean(old, lookup.ColumnNames(s)))
	case s.Index(now) >= 0:
		return nil, apierr.Conflict("schema %q already has a column %q", s.Name, now)
	}
	if err := pinotconf.RenameColumn(s, s.Index(old), now, h.RenameColumns); err != nil {
		return nil, err
	}
	configJSON, err := pinotconf.RenameInConfig(tab.ConfigJson, old, now, h.RenameColumns)
	if err != nil {
		return nil, err
	}
	d, err := h.Tables.Define(tab, configJSON, clusterstate.EncodeSchema(s))
	if err != nil {
		return nil, err
	}
	return h.changeTable(r, tab, d, tables.ChangeOptions{Description: fmt.Sprintf("column %s renamed to %s", old, now)})
}
