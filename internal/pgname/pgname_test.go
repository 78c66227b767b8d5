package pgname_test

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/pgname"
)

func TestSequences(t *testing.T) {
	for expression, want := range map[string][]string{
		pgname.Nextval("public.t_id_seq"):                     {"t_id_seq"},
		pgname.Nextval(`"Shop"."it's ""a"""`):                 {`Shop.it's "a"`},
		"nextval('shop.a') + currval(('public.b')::regclass)": {"shop.a", "b"},
		"nextval('public.' || 'tickets')":                     nil,
		"'nextval(''public.a'')' || my_nextval('public.a')":   nil,
	} {
		if got := pgname.Sequences(expression); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}

func TestRenameSequences(t *testing.T) {
	got := pgname.RenameSequences("nextval('public.a') + nextval('public.b'::regclass) + nextval('public.c')", map[string]string{"A": "b", "B": "Shop.a"})
	if want := `nextval('"public"."b"') + nextval('"Shop"."a"'::regclass) + nextval('public.c')`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
