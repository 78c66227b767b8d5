package httpapi

import (
	"encoding/json"
	"net/http"
	"reflect"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// hybridRule defines how a route treats a hybrid table (a REALTIME and an OFFLINE table with the
// same name) when the request does not specify the table type.
type hybridRule uint8

const (
	useRealtime hybridRule = iota // use the REALTIME table
	useOffline                    // use the OFFLINE table
	mergeBoth                     // run the handler on both tables and merge the responses
	requireType                   // reject the request, because a wrong guess could destroy data
)

// HybridRules lists the routes that do not default to the REALTIME table.
var HybridRules = map[string]hybridRule{
	"GET /tables/{table}":                                mergeBoth,
	"GET /tableConfigs/{table}":                          mergeBoth,
	"GET /tables/{table}/size":                           mergeBoth,
	"GET /tables/{table}/idealstate":                     mergeBoth,
	"GET /tables/{table}/externalview":                   mergeBoth,
	"GET /tables/{table}/instances":                      mergeBoth,
	"GET /tables/{table}/stats":                          mergeBoth,
	"GET /tables/{table}/metadata":                       mergeBoth,
	"GET /tables/{table}/aggregateMetadata":              mergeBoth,
	"POST /segments/{table}/uploadFromServerToDeepstore": mergeBoth,
	"GET /tables/{table}/segmentsStatus":                 mergeBoth,
	"GET /debug/tables/{table}":                          mergeBoth,
	"GET /segments/{table}":                              mergeBoth,
	"GET /segments/{table}/servers":                      mergeBoth,
	"GET /segments/{table}/metadata":                     mergeBoth,
	"GET /segments/{table}/zkmetadata":                   mergeBoth,
	"GET /segments/{table}/select":                       mergeBoth,
	"GET /segments/{table}/crc":                          mergeBoth,
	"GET /segments/{table}/needReload":                   mergeBoth,
	"POST /segments/{table}/reload":                      mergeBoth,
	"GET /v1/tables/{table}/segments":                    mergeBoth,
	"POST /v1/tables/{table}/purge":                      requireType,
	"PUT /v1/tables/{table}/key":                         requireType,
	"DELETE /segments/{table}":                           requireType,
	"DELETE /segments/{table}/choose":                    requireType,
	"POST /segments/{table}/delete":                      requireType,
	"POST /tables/{table}/rebalance":                     requireType,
	"DELETE /tables/{table}/rebalance":                   mergeBoth,
	"GET /table/{table}/jobs":                            mergeBoth,
	"GET /v1/tables/{table}/loads":                       mergeBoth,
	"GET /v1/tables/{table}/definition":                  useOffline,
	"POST /v1/tables/{table}/loads":                      useOffline,
	"POST /v1/tables/{table}/loadedFiles":                useOffline,
	"GET /segments/{table}/lineage":                      useOffline,
	"POST /segments/{table}/startReplaceSegments":        useOffline,
	"POST /segments/{table}/endReplaceSegments":          useOffline,
	"POST /segments/{table}/revertReplaceSegments":       useOffline,
	"PUT /tables/{table}/state":                          requireType,
	"GET /tables/{table}/indexes":                        mergeBoth,
	"GET /segments/{table}/isStale":                      mergeBoth,
	"POST /segments/{table}/reset":                       mergeBoth,
	"GET /segments/{table}/invalidPartitionMetadata":     mergeBoth,
}

// applyHybridRule wraps a route's handler according to HybridRules.
func (srv *Server) applyHybridRule(rt *Route) {
	rule := HybridRules[rt.Method+" "+rt.Path]
	if rule == useRealtime {
		return
	}
	hybrid := func(r *http.Request) []*pb.Table {
		if list, err := srv.Resolve.Tables(r); err == nil && len(list) > 1 {
			return list
		}
		return nil
	}
	if raw := rt.Raw; raw != nil {
		rt.Raw = func(w http.ResponseWriter, r *http.Request) {
			if list := hybrid(r); list != nil {
				r = withTableType(r, list[1])
			}
			raw(w, r)
		}
		return
	}
	handle := rt.Handle
	rt.Handle = func(r *http.Request) (any, error) {
		list := hybrid(r)
		switch {
		case list == nil:
			return handle(r)
		case rule == requireType:
			return nil, apierr.Invalid("%s is a hybrid table: specify %s or %s, or set the type parameter",
				list[0].Name, lookup.TypedName(list[0]), lookup.TypedName(list[1]))
		case rule == useOffline:
			return handle(withTableType(r, list[1]))
		}
		a, err := handle(withTableType(r, list[0]))
		if err != nil {
			return nil, err
		}
		b, err := handle(withTableType(r, list[1]))
		if err != nil {
			return nil, err
		}
		return mergeResponses(reflect.ValueOf(a), reflect.ValueOf(b)).Interface(), nil
	}
}

// withTableType returns a copy of r with the type parameter set.
func withTableType(r *http.Request, part *pb.Table) *http.Request {
	out, at := *r, *r.URL
	q := at.Query()
	q.Set("type", part.Type)
	at.RawQuery = q.Encode()
	out.URL = &at
	return &out
}

// mergeResponses merges the responses for the REALTIME and OFFLINE tables of a hybrid table: it
// adds integers, concatenates slices and merges maps.
func mergeResponses(a, b reflect.Value) reflect.Value {
	out := reflect.New(a.Type()).Elem()
	out.Set(a)
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			out.Field(i).Set(mergeResponses(a.Field(i), b.Field(i)))
		}
	case reflect.Map:
		return mergeMaps(a, b)
	case reflect.Slice:
		if a.Type().Elem().Kind() != reflect.Uint8 { // a byte slice is raw JSON
			return reflect.AppendSlice(a.Slice3(0, a.Len(), a.Len()), b)
		}
		if a.Len() == 0 {
			return b
		}
	case reflect.Pointer, reflect.Interface:
		if a.IsNil() {
			return b
		}
		if !b.IsNil() && a.Kind() == reflect.Pointer {
			out.Set(reflect.New(a.Type().Elem()))
			out.Elem().Set(mergeResponses(a.Elem(), b.Elem()))
		}
	case reflect.Bool:
		out.SetBool(a.Bool() || b.Bool())
	case reflect.Int, reflect.Int32, reflect.Int64:
		out.SetInt(a.Int() + b.Int())
	case reflect.Uint32, reflect.Uint64:
		out.SetUint(a.Uint() + b.Uint())
	case reflect.String:
		out.SetString(mergeStrings(a.String(), b.String()))
	}
	return out
}

func mergeMaps(a, b reflect.Value) reflect.Value {
	out := reflect.MakeMap(a.Type())
	for _, m := range []reflect.Value{a, b} {
		for it := m.MapRange(); it.Next(); {
			v := it.Value()
			if old := out.MapIndex(it.Key()); old.IsValid() {
				v = mergeResponses(old, v)
			}
			out.SetMapIndex(it.Key(), v)
		}
	}
	return out
}

// mergeStrings merges a string field from the responses for the two tables of a hybrid table. Table
// names are reduced to the name without a type suffix, JSON objects are merged, and other strings
// are joined.
func mergeStrings(a, b string) string {
	nameA, _ := schema.SplitTableName(a)
	nameB, _ := schema.SplitTableName(b)
	var docs map[string]json.RawMessage
	switch {
	case a == b || b == "":
		return a
	case a == "":
		return b
	case nameA == nameB:
		return nameA
	case json.Unmarshal([]byte(a), &docs) == nil && json.Unmarshal([]byte(b), &docs) == nil:
		if doc, err := json.Marshal(docs); err == nil {
			return string(doc)
		}
	}
	return a + ", " + b
}
