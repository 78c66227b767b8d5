package logical

import (
	"reflect"
	"testing"
	"unsafe"

	"github.com/alluviumdb/alluvium/query/plan"
)

// eachFieldSet calls f once for each field of T, with a T in which only that field is set.
func eachFieldSet[T any](t *testing.T, f func(field string, v *T)) {
	t.Helper()
	typ := reflect.TypeFor[T]()
	for i := range typ.NumField() {
		v := new(T)
		field := reflect.NewAt(typ.Field(i).Type, unsafe.Add(unsafe.Pointer(v), typ.Field(i).Offset)).Elem()
		switch {
		case field.Kind() == reflect.Bool:
			field.SetBool(true)
		case field.CanUint():
			field.SetUint(1)
		case field.Kind() == reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		case field.Kind() == reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
		case field.Type() == reflect.TypeFor[plan.Expr]():
			field.Set(reflect.ValueOf(plan.BoolConst(true)))
		case field.Type() == reflect.TypeFor[Body]():
			field.Set(reflect.ValueOf(&ValuesBody{}))
		case field.Type() == reflect.TypeFor[FromItem]():
			field.Set(reflect.ValueOf(&FromGroup{}))
		default:
			t.Fatalf("cannot set %s.%s", typ.Name(), typ.Field(i).Name)
		}
		f(typ.Field(i).Name, v)
	}
}

// TestEveryFieldIsClassified fails when a field is added to a query and not to Query.clauses. Give
// the field a clause, and add the clause to the rules that are correct with it.
func TestEveryFieldIsClassified(t *testing.T) {
	structural := map[string]bool{"Body": true, "Cols": true, "From": true, "Targets": true, "Kind": true, "All": true, "Left": true, "Right": true}
	check := func(field string, q *Query) {
		if c := q.clauses(); c&clauseUnknown != 0 || (c == 0) != structural[field] {
			t.Errorf("the field %s has the clauses %b", field, c)
		}
	}
	eachFieldSet(t, func(field string, q *Query) {
		q.Body = &ValuesBody{}
		check(field, q)
	})
	eachFieldSet(t, func(field string, b *SelectBody) { check(field, &Query{Body: b}) })
	eachFieldSet(t, func(field string, b *SetBody) { check(field, &Query{Body: b}) })
	eachFieldSet(t, func(field string, j *JoinItem) {
		if j.Plain() == (field == "Asof" || field == "KeepOuter" || field == "Periods" || field == "Pieces") {
			t.Errorf("a join with the field %s: plain is %t", field, j.Plain())
		}
	})
}
