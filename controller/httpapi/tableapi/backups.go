package tableapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) backupRoutes() []httpapi.Route {
	const one = "/v1/backups/{backup}"
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/backups", Summary: "List table backups", Out: backupList{}, Handle: h.listBackups},
		{
			Method:  "POST",
			Path:    "/v1/tables/{table}/backup",
			Summary: "Back up a table",
			In:      rest.BackupRequest{},
			Out:     rest.BackupInfo{},
			Handle:  h.Resolve.ForTable(h.postBackup),
		},
		{Method: "DELETE", Path: one, Summary: "Delete a backup and its files, except files that are still in use", Out: rest.Change{}, Handle: h.deleteBackup},
		{
			Method:  "POST",
			Path:    one + "/restore",
			Summary: "Restore a backup to a new table",
			In:      rest.RestoreRequest{},
			Out:     rest.CopyInfo{},
			Handle:  h.restoreBackup,
		},
		{Method: "POST", Path: "/v1/tables/{table}/clone", Summary: "Clone a table's current rows; the clone does not consume the stream",
			In: rest.CloneRequest{}, Out: rest.CopyInfo{}, Handle: h.Resolve.ForTable(h.cloneHandler("clone", false))},
		{
			Method:  "POST",
			Path:    "/v1/tables/{table}/branch",
			Summary: "Create a branch: a clone of the table's current rows that continues to consume the stream",
			In:      rest.CloneRequest{},
			Out:     rest.CopyInfo{},
			Handle:  h.Resolve.ForTable(h.cloneHandler("branch", true)),
		},
	}
}

type backupList struct {
	Backups []rest.BackupInfo `json:"backups"`
}

func backupInfoOf(st *state.State, b *pb.Backup) rest.BackupInfo {
	table, _ := schema.SplitTableName(b.GetTable())
	exists := slices.ContainsFunc(st.TablesNamed(table), func(tab *pb.Table) bool { return clusterstate.Lineage(tab) == b.GetLineage() })
	return rest.BackupInfo{Name: b.GetName(), Table: table, Created: b.GetTimeMicros() / 1000, User: b.GetUser(),
		Segments: len(b.GetFiles()), Rows: b.GetRows(), Bytes: b.GetBytes(), Manifest: b.GetUri(), TableExists: exists}
}

func waitOf(seconds uint32) time.Duration { return time.Duration(cmp.Or(seconds, 300)) * time.Second }

// readManifestRequest decodes the optional body of a backup, restore or clone request.
func readManifestRequest(r *http.Request, into any) error {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		return apierr.Invalid("could not read request body: %v", err)
	}
	in := json.NewDecoder(bytes.NewReader(raw))
	in.DisallowUnknownFields()
	if err := in.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return apierr.Invalid("invalid request body: %s", jsontext.Explain(err))
	}
	return nil
}

func (h *Handlers) listBackups(*http.Request) (any, error) {
	out := backupList{Backups: []rest.BackupInfo{}}
	st := h.Cluster.State()
	for b := range st.Backups() {
		out.Backups = append(out.Backups, backupInfoOf(st, b))
	}
	return out, nil
}

const copyTotals = "copy the view with CREATE TABLE AS, and back up that table"

func (h *Handlers) postBackup(r *http.Request, tab *pb.Table) (any, error) {
	var req rest.BackupRequest
	if err := readManifestRequest(r, &req); err != nil {
		return nil, err
	}
	name := cmp.Or(req.Name, notInBackupName.ReplaceAllString(tab.Name, "_")+"-"+h.Now().UTC().Format("20060102T150405Z"))
	switch {
	case notInBackupName.MatchString(name) || strings.HasPrefix(name, ".") || len(name) > maxBackupName:
		return nil, apierr.Invalid("invalid backup name %q: use up to %d letters, digits, underscores, hyphens and periods, not starting with a period",
			name, maxBackupName)
	case tab.View.GetBaseTable() != 0: // a restore would yield a table of aggregate states, without the live rows
		return nil, apierr.Invalid("cannot back up live materialized view %q: %s", tab.Name, copyTotals)
	case h.Cluster.State().Backup(name) != nil:
		return nil, apierr.Conflict("backup %q already exists", name)
	}
	m, err := h.Backups.CreateManifest(r.Context(), tab, req.SealedOnly, waitOf(req.WaitSeconds))
	if err != nil {
		return nil, err
	}
	b, err := h.Backups.Create(r.Context(), name, m)
	st := h.Cluster.State()
	info := backupInfoOf(st, b)
	for _, id := range st.FrozenInto(tab.Id) {
		info.Warnings = append(info.Warnings,
			fmt.Sprintf("the backup omits the groups that materialized view %q keeps for expired rows: %s", st.Table(id).Name, copyTotals))
	}
	return info, err
}

func (h *Handlers) backupOf(r *http.Request) (*pb.Backup, error) {
	st, name := h.Cluster.State(), r.PathValue("backup")
	if b := st.Backup(name); b != nil {
		return b, nil
	}
	var names []string
	for b := range st.Backups() {
		names = append(names, b.Name)
	}
	return nil, apierr.NotFound("backup %q does not exist%s", name, apierr.DidYouMean(name, names))
}

func (h *Handlers) deleteBackup(r *http.Request) (any, error) {
	b, err := h.backupOf(r)
	if err != nil {
		return nil, err
	}
	var warnings []string
	m, err := h.Backups.ReadManifest(r.Context(), b)
	// The manifest or its encryption key may be permanently lost. That must not prevent the backup
	// from being deleted.
	if errors.Is(err, recovery.ErrManifestLost) || errors.Is(err, objstore.ErrRejected) {
		warnings = append(warnings, fmt.Sprintf("%v; its files remain until an OrphanDeletionTask removes them", err))
	} else if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "backup %s: %v", b.Name, err)
	}
	files, _, _ := recovery.ManifestFiles(m)
	cmd := &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_DeleteBackup{DeleteBackup: &pb.DeleteBackup{Name: b.Name, Uri: b.Uri, Files: files}}}
	if err := h.Cluster.ProposeLarge(r.Context(), cmd); err != nil {
		return nil, err
	}
	h.Log.Info("backup deleted", "backup", b.Name, "by", httpapi.Requester(r))
	return httpapi.Changed("Backup "+b.Name+" deleted", warnings), nil
}

func (h *Handlers) restoreBackup(r *http.Request) (any, error) {
	b, err := h.backupOf(r)
	if err != nil {
		return nil, err
	}
	var req rest.RestoreRequest
	if err := readManifestRequest(r, &req); err != nil {
		return nil, err
	}
	then, _ := schema.SplitTableName(b.Table)
	req.Name = cmp.Or(req.Name, then)
	if err := h.checkFreeName(req.Name); err != nil {
		return nil, err
	}
	m, err := h.Backups.ReadManifest(r.Context(), b)
	if err != nil {
		return nil, api.Errorf(http.StatusBadGateway, "backup %s: %v", b.Name, err)
	}
	return h.copyTable(r, m, req, "restored from backup "+b.Name)
}

// cloneHandler returns a handler that copies a table. If consume is true, the copy is a branch,
// which continues to consume the source's stream. Otherwise it is a clone, which does not.
func (h *Handlers) cloneHandler(kind string, consume bool) func(*http.Request, *pb.Table) (any, error) {
	return func(r *http.Request, tab *pb.Table) (any, error) {
		var req rest.CloneRequest
		if err := readManifestRequest(r, &req); err != nil {
			return nil, err
		}
		if err := h.checkFreeName(req.Name); err != nil {
			return nil, err
		}
		if tab.View.GetBaseTable() != 0 { // the table has only the aggregate states of expired rows
			return nil, apierr.Invalid("cannot %s live materialized view %q: copy the view with CREATE TABLE AS", kind, tab.Name)
		}
		m, err := h.Backups.CreateManifest(r.Context(), tab, req.SealedOnly, waitOf(req.WaitSeconds))
		if err != nil {
			return nil, err
		}
		return h.copyTable(r, m, rest.RestoreRequest{
			Name:        req.Name,
			TableConfig: req.TableConfig,
			Paused:      !consume,
			WaitSeconds: req.WaitSeconds,
		}, "a "+kind+" of "+tab.Name)
	}
}

// checkFreeName checks that the new table's name is valid and unused. It runs early, to avoid
// sealing the source table's segments for a request that would fail.
func (h *Handlers) checkFreeName(name string) error {
	if err := schema.CheckTableName(name); err != nil {
		return apierr.Invalid("invalid name for the new table: %v", err)
	}
	if taken := h.Cluster.State().TablesNamed(name); len(taken) > 0 {
		return apierr.Conflict("table %q already exists: drop or rename it, or choose another name", taken[0].Name)
	}
	return nil
}

// copyTable creates a table from the segments listed in a backup manifest, and waits until servers
// can serve it. words describes where the new table came from.
func (h *Handlers) copyTable(r *http.Request, m *pb.Manifest, req rest.RestoreRequest, words string) (any, error) {
	warnings := recovery.RebindSequences(h.Cluster.State(), m, req.Name)
	list, err := h.Backups.DefinitionsOf(r.Context(), m, req.Name, req.TableConfig)
	if err != nil {
		return nil, err
	}
	if err := h.Backups.Restore(r.Context(), list, m, words, !req.Paused); err != nil {
		return nil, err
	}
	files, rows, size := recovery.ManifestFiles(m)
	out := rest.CopyInfo{
		Table:    req.Name,
		Segments: len(files),
		Rows:     rows,
		Bytes:    size,
		Paused:   req.Paused && list[0].Config.Source().HasStream(),
		Warnings: append([]string{}, warnings...),
	}
	for _, d := range list {
		out.Warnings = append(out.Warnings, d.Warnings...)
		if d.Config.Retention > 0 {
			out.Warnings = append(out.Warnings, fmt.Sprintf("the retention period of %v also applies to the new table %s", d.Config.Retention, d.Name))
		}
	}
	_, out.Served = h.Backups.AwaitState(r.Context(), waitOf(req.WaitSeconds), func(st *state.State) bool { return recovery.IsServed(st, req.Name) })
	return out, nil
}

const maxBackupName = 200

var notInBackupName = regexp.MustCompile(`[^\w.-]`)
