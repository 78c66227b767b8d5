package pgname_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/pgname"
)

func TestSequenceOf(t *testing.T) {
	for expression, want := range map[string]string{
		pgname.Nextval("public.t_id_seq"):     "t_id_seq",
		pgname.Nextval(`"Shop"."it's ""a"""`): `Shop.it's "a"`,
		"nextval('shop.tickets')":             "shop.tickets",
		"nextval('public.tickets') + 1":       "",
		"nextval('public.' || 'tickets')":     "",
		"now()":                               "",
	} {
		if got := pgname.SequenceOf(expression); got != want {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}
