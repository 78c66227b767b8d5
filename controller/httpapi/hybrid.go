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

// halfRule defines how a route treats a hybrid table that is named without a type.
type halfRule uint8

const (
	realtimeHalf halfRule = iota // use the REALTIME table
	offlineHalf                  // use the OFFLINE table
	bothHalves                   // call the handler for both and merge the responses
	sayWhich                     // reject the request, because a wrong guess could destroy data
)

// HalfRules lists the routes that do not default to the REALTIME table.
var HalfRules = map[string]halfRule{
	"GET /tables/{table}":                                bothHalves,
	"GET /tableConfigs/{table}":                          bothHalves,
	"GET /tables/{table}/size":                           bothHalves,
	"GET /tables/{table}/idealstate":                     bothHalves,
	"GET /tables/{table}/externalview":                   bothHalves,
	"GET /tables/{table}/instances":                      bothHalves,
	"GET /tables/{table}/stats":                          bothHalves,
	"GET /tables/{table}/metadata":                       bothHalves,
	"GET /tables/{table}/aggregateMetadata":              bothHalves,
	"POST /segments/{table}/uploadFromServerToDeepstore": bothHalves,
	"GET /tables/{table}/segmentsStatus":                 bothHalves,
	"GET /debug/tables/{table}":                          bothHalves,
	"GET /segments/{table}":                              bothHalves,
	"GET /segments/{table}/servers":                      bothHalves,
	"GET /segments/{table}/metadata":                     bothHalves,
	"GET /segments/{table}/zkmetadata":                   bothHalves,
	"GET /segments/{table}/select":                       bothHalves,
	"GET /segments/{table}/crc":                          bothHalves,
	"GET /segments/{table}/needReload":                   bothHalves,
	"POST /segments/{table}/reload":                      bothHalves,
	"GET /v1/tables/{table}/segments":                    bothHalves,
	"POST /v1/tables/{table}/purge":                      sayWhich,
	"PUT /v1/tables/{table}/key":                         sayWhich,
	"DELETE /segments/{table}":                           sayWhich,
	"DELETE /segments/{table}/choose":                    sayWhich,
	"POST /segments/{table}/delete":                      sayWhich,
	"POST /tables/{table}/rebalance":                     sayWhich,
	"DELETE /tables/{table}/rebalance":                   bothHalves,
	"GET /table/{table}/jobs":                            bothHalves,
	"GET /v1/tables/{table}/loads":                       bothHalves,
	"GET /v1/tables/{table}/definition":                  offlineHalf,
	"POST /v1/tables/{table}/loads":                      offlineHalf,
	"POST /v1/tables/{table}/loadedFiles":                offlineHalf,
	"GET /segments/{table}/lineage":                      offlineHalf,
	"POST /segments/{table}/startReplaceSegments":        offlineHalf,
	"POST /segments/{table}/endReplaceSegments":          offlineHalf,
	"POST /segments/{table}/revertReplaceSegments":       offlineHalf,
	"PUT /tables/{table}/state":                          sayWhich,
	"GET /tables/{table}/indexes":                        bothHalves,
	"GET /segments/{table}/isStale":                      bothHalves,
	"POST /segments/{table}/reset":                       bothHalves,
	"GET /segments/{table}/invalidPartitionMetadata":     bothHalves,
}

// onHalves wraps a route's handler according to HalfRules.
func (srv *ServerService) onHalves(rt *Route) {
	rule := HalfRules[rt.Method+" "+rt.Path]
	if rule == realtimeHalf {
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
				r = aboutHalf(r, list[1])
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
		case rule == sayWhich:
			return nil, apierr.Invalid("%s is a hybrid table: specify %s or %s, or set the type parameter",
				list[0].Name, lookup.TypedName(list[0]), lookup.TypedName(list[1]))
		case rule == offlineHalf:
			return handle(aboutHalf(r, list[1]))
		}
		a, err := handle(aboutHalf(r, list[0]))
		if err != nil {
			return nil, err
		}
		b, err := handle(aboutHalf(r, list[1]))
		if err != nil {
			return nil, err
		}
		return together(reflect.ValueOf(a), reflect.ValueOf(b)).Interface(), nil
	}
}

// aboutHalf returns a copy of r with the type parameter set.
func aboutHalf(r *http.Request, half *pb.Table) *http.Request {
	out, at := *r, *r.URL
	q := at.Query()
	q.Set("type", half.Type)
	at.RawQuery = q.Encode()
	out.URL = &at
	return &out
}

// together merges the responses for a hybrid pair: it adds numbers, concatenates slices and merges
// maps.
func together(a, b reflect.Value) reflect.Value {
	out := reflect.New(a.Type()).Elem()
	out.Set(a)
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			out.Field(i).Set(together(a.Field(i), b.Field(i)))
		}
	case reflect.Map:
		return joinedMaps(a, b)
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
			out.Elem().Set(together(a.Elem(), b.Elem()))
		}
	case reflect.Bool:
		out.SetBool(a.Bool() || b.Bool())
	case reflect.Int, reflect.Int32, reflect.Int64:
		out.SetInt(a.Int() + b.Int())
	case reflect.Uint32, reflect.Uint64:
		out.SetUint(a.Uint() + b.Uint())
	case reflect.String:
		out.SetString(joinedTexts(a.String(), b.String()))
	}
	return out
}

func joinedMaps(a, b reflect.Value) reflect.Value {
	out := reflect.MakeMap(a.Type())
	for _, m := range []reflect.Value{a, b} {
		for it := m.MapRange(); it.Next(); {
			v := it.Value()
			if old := out.MapIndex(it.Key()); old.IsValid() {
				v = together(old, v)
			}
			out.SetMapIndex(it.Key(), v)
		}
	}
	return out
}

// joinedTexts reduces two typed table names to the raw name, merges JSON objects, and joins other
// strings.
func joinedTexts(a, b string) string {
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
