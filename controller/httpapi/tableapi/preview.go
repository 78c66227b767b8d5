package tableapi

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/auth"
)

type recordToPreview struct {
	// Record is the value of the record, as the producer sent it.
	Record string `json:"record"`
}

// recordPreview describes what ingestion does with a record. A record that the table's filter
// drops has no rows and no rejection.
type recordPreview struct {
	// Rows holds the values that identify each resulting row, in PostgreSQL's text format.
	Rows      []map[string]string `json:"rows"`
	Rejection string              `json:"rejection,omitempty"`
}

func (h *Handlers) previewRecord(r *http.Request) (any, error) {
	// A preview reveals what the table's transforms compute, so the caller must also be allowed to
	// read the table's config.
	if !auth.IsAdmin(r.Context()) {
		if err := h.Resolve.CheckAccess(r, &httpapi.Route{Method: http.MethodGet, Path: "/tables/{table}"}, 0); err != nil {
			return nil, err
		}
	}
	tables, err := h.Resolve.Tables(r)
	if err != nil {
		return nil, err
	}
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req recordToPreview
	if err := dashboard.Decode(body, &req); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	for _, tab := range tables {
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			return nil, err
		}
		if def.Source() != schema.SourceStream || h.PreviewRecord == nil {
			continue
		}
		rows, rejection, err := h.PreviewRecord(def, []byte(req.Record))
		if err != nil {
			return nil, api.Errorf(http.StatusUnprocessableEntity, "%v", err)
		}
		return recordPreview{append([]map[string]string{}, rows...), rejection}, nil
	}
	return nil, api.Errorf(http.StatusUnprocessableEntity, "table %q does not ingest from a stream", r.PathValue("table"))
}
