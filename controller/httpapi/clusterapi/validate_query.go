package clusterapi

import (
	"encoding/json"
	"io"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
)

// statements is the body of a request to validate one or more queries.
type statements struct {
	SQL  string   `json:"sql,omitempty"`
	SQLs []string `json:"sqls,omitempty"`
}

// validation is Pinot's validation result for one statement.
type validation struct {
	Valid bool    `json:"compiledSuccessfully"`
	Error *string `json:"errorMessage"`
	Code  *string `json:"errorCode"`
	SQL   *string `json:"sql"`
}

// errorNames maps the error codes that query planning can return to their names in Pinot.
var errorNames = map[int]string{
	100: "JSON_PARSING", 150: "SQL_PARSING", 180: "ACCESS_DENIED", 190: "TABLE_DOES_NOT_EXIST", 191: "TABLE_IS_DISABLED", 200: "QUERY_EXECUTION",
	245: "SERVER_RESOURCE_LIMIT_EXCEEDED", 410: "BROKER_RESOURCE_MISSING", 429: "TOO_MANY_REQUESTS",
	450: "INTERNAL", 700: "QUERY_VALIDATION", 710: "UNKNOWN_COLUMN", 720: "QUERY_PLANNING",
}

// validateQueries has a broker plan each statement, without running it.
func (h *Handlers) validateQueries(r *http.Request) (any, error) {
	var req statements
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	if len(req.SQLs) == 0 {
		if req.SQL == "" {
			return nil, apierr.Invalid("required field sql is missing from the request body")
		}
		req.SQLs = []string{req.SQL}
	}
	out := []validation{}
	for _, sql := range req.SQLs {
		v, err := h.validateQuery(r, sql)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}

// messageCopies covers an error message and its JSON encoding, in which a character can take six bytes.
const messageCopies = 8

func (h *Handlers) validateQuery(r *http.Request, sql string) (validation, error) {
	out := validation{Valid: true, SQL: &sql}
	brokers := h.Proxy.BrokersOfQuery(r.Context(), sql)
	if len(brokers) == 0 {
		return out, api.Errorf(http.StatusServiceUnavailable, "no broker is available")
	}
	at := 0
	if h.QueryOffset != nil {
		at = h.QueryOffset(sql)
	}
	res, err := h.Proxy.ForwardQuery(r, brokers[0].HttpAddr, jsondoc.Encode(sqlRequest{SQL: sql[:at] + "EXPLAIN " + sql[at:]}))
	if err != nil {
		return out, api.Errorf(http.StatusBadGateway, "could not reach broker %s: %v", brokers[0].Id, err)
	}
	defer res.Body.Close()
	var answer struct {
		Error      string `json:"error"`
		Exceptions []struct {
			Code    int    `json:"errorCode"`
			Message string `json:"message"`
		} `json:"exceptions"`
	}
	err = json.NewDecoder(io.LimitReader(res.Body, httpapi.MaxBodyBytes)).Decode(&answer)
	switch {
	case err != nil:
		return out, api.Errorf(http.StatusBadGateway, "broker %s: %v", brokers[0].Id, err)
	case res.StatusCode != http.StatusOK:
		return out, api.Errorf(res.StatusCode, "%s", answer.Error)
	case len(answer.Exceptions) > 0:
		e := answer.Exceptions[0]
		name, known := errorNames[e.Code]
		if !known {
			name = "UNKNOWN"
		}
		out.Valid, out.Error, out.Code = false, &e.Message, &name
		return out, httpapi.Reserve(r, messageCopies*len(e.Message)) // a message can be far longer than its statement
	}
	return out, nil
}
