package httpapi

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
)

// WriteJSON sends v as an uncacheable JSON response.
func WriteJSON(w http.ResponseWriter, status int, v any, log *slog.Logger) {
	var body []byte
	var err error
	if raw, ok := v.(json.RawMessage); ok {
		body = raw
	} else if body, err = json.Marshal(v); err != nil {
		log.Error("could not encode response", "err", err)
		WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(body) // an error means that the client is gone
}

// WriteError sends err as JSON, with the status of an *api.Error or else 500. It shortens a long message.
func WriteError(w http.ResponseWriter, err error) { writeError(w, err, httpmemory.ShortenError) }

// writeChargedError is like WriteError, but sends a long message in full if r can be charged for it. Validation
// reports all errors of a request together.
func writeChargedError(w http.ResponseWriter, r *http.Request, err error) {
	const escapedBytes = len(`\u003c`)
	writeError(w, err, func(message string) string {
		if short := httpmemory.ShortenError(message); short == message || Reserve(r, escapedBytes*len(message)) != nil {
			return short
		}
		return message
	})
}

func writeError(w http.ResponseWriter, err error, limit func(message string) string) {
	var e *api.Error
	if !errors.As(err, &e) {
		e = &api.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	}
	body, _ := json.Marshal(apierr.Error{Code: e.Code, Error: limit(e.Message)}) // cannot fail for these types
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(e.Code)
	w.Write(body)
}

// Changed returns the response to a successful change.
func Changed(status string, warnings []string) rest.Change {
	if warnings == nil {
		warnings = []string{}
	}
	return rest.Change{Status: status, Warnings: slices.Compact(warnings), Unrecognized: map[string]any{}}
}

// TableList is a response with table names.
type TableList struct {
	Tables []string `json:"tables"`
}

// JobInfoOf converts a job to its API representation. It does not redact the job's parameters.
func JobInfoOf(j *pb.Job) rest.JobInfo {
	return rest.JobInfo{
		ID: j.Id, Kind: j.Kind, Subject: j.Subject, Status: state.JobStatusName(j.Status), Owner: j.Owner, Done: j.Done, Total: j.Total,
		Error: j.Error, Created: j.CreatedMicros / 1000, Changed: j.ChangedMicros / 1000, Finished: j.FinishedMicros / 1000,
		Parent: j.Parent, Parameters: j.Parameters, Progress: j.Progress,
	}
}

// ClusterName is what Pinot's clients see as the name of the cluster.
const ClusterName = "alluvium"
