package plan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// TruncatedTime matches date_trunc(unit, column) in UTC, which a timestamp index can precompute.
func TruncatedTime(ctx *fn.Context, e Expr) (ref *ColRef, unit schema.Granularity, ok bool) {
	call, ok := e.(*Call)
	if !ok || call.Fn.Name != "date_trunc" && call.Fn.Name != "datetrunc" || len(call.Args) < 2 || len(call.Args) > 3 {
		return nil, 0, false
	}
	ref, isRef := call.Args[1].(*ColRef)
	unit, known := schema.ParseGranularity(ConstText(call.Args[0]))
	if !isRef || !known || schema.CheckTimestampIndex(ref.Typ) != nil || !truncatesInUTC(ctx, call) {
		return nil, 0, false
	}
	return ref, unit, true
}

// truncatesInUTC reports whether a call uses UTC, explicitly or through the session, or involves no
// time zone.
func truncatesInUTC(ctx *fn.Context, call *Call) bool {
	switch {
	case len(call.Args) == 3:
		return strings.EqualFold(ConstText(call.Args[2]), "UTC")
	case call.Typ.ID == schema.TypeTimestampTZ:
		return ctx.Zone == "" || strings.EqualFold(ctx.Zone, "UTC")
	}
	return true
}
