package node

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

var (
	alterSeed   = flag.Uint64("alter-seed", 1, "the seed of the first table of TestRandomAlters")
	alterTables = flag.Uint64("alter-tables", 50, "the number of tables that TestRandomAlters changes")
)

// TestRandomAlters runs ALTER TABLE statements with several random subcommands here and on
// PostgreSQL, and compares the outcomes, the definitions and the rows. A statement can have several
// faults, of which the two systems may report different ones, so SQLSTATEs are not compared.
func TestRandomAlters(t *testing.T) {
	if *postgres == "" {
		t.Skip("needs -postgres")
	}
	ours, theirs := connect(t, sharedNode(t)), dial(t, *postgres)
	accepted := 0
	for seed := *alterSeed; seed < *alterSeed+*alterTables; seed++ {
		var script []string
		for _, sql := range (alterGenerator{rand.New(rand.NewPCG(seed, 0))}).script() {
			got, want := answer(ours, sql), answer(theirs, sql)
			if strings.HasPrefix(got, "ERROR") && strings.HasPrefix(want, "ERROR") && got != "ERROR XX000" {
				continue
			}
			if got != want {
				t.Errorf("seed %d:\n%s;\n%s;\ngot  %s\nwant %s", seed, strings.Join(script, ";\n"), sql, got, want)
				break
			}
			if !strings.HasPrefix(sql, "SELECT") {
				script = append(script, sql)
			}
			if got == "ALTER TABLE" {
				accepted++
			}
		}
	}
	t.Logf("%d ALTER TABLE statements succeeded", accepted)
}

// alterGenerator does not track the table's definition. It draws from few names and values, so that
// many statements are valid and their subcommands meet on the same columns.
type alterGenerator struct{ *rand.Rand }

func (g alterGenerator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g alterGenerator) column() string { return g.pick("a", "a", "b", "b", "c", "d") }

func (g alterGenerator) typeName() string {
	return g.pick("smallint", "int", "bigint", "text", "varchar(2)")
}

// value returns a literal that is valid in every type. Some are equal only as numbers.
func (g alterGenerator) value() string {
	return g.pick("'1'", "'01'", "'2'", "'3'", "'4'", "'40'", "NULL")
}

func (g alterGenerator) script() []string {
	out := []string{
		"DROP TABLE IF EXISTS random_alter",
		fmt.Sprintf("CREATE TABLE random_alter (id int, a %s, b %s, c %s)", g.typeName(), g.typeName(), g.typeName()),
	}
	for id := range 3 {
		out = append(out, fmt.Sprintf("INSERT INTO random_alter VALUES (%d, %s, %s, %s)", id, g.value(), g.value(), g.value()))
	}
	for id := 3; id < 15; id++ {
		parts := make([]string, 1+g.IntN(3))
		for i := range parts {
			parts[i] = g.subcommand()
		}
		out = append(out,
			"ALTER TABLE random_alter "+strings.Join(parts, ", "),
			fmt.Sprintf("INSERT INTO random_alter (id, %s) VALUES (%d, %s)", g.column(), id, g.value()),
			"SELECT * FROM random_alter ORDER BY id",
			fmt.Sprintf("SELECT id FROM random_alter WHERE %s = %s ORDER BY id", g.column(), g.value()),
			`SELECT attname, format_type(atttypid, atttypmod), attnotnull FROM pg_attribute
				WHERE attrelid = 'random_alter'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum`,
			"SELECT conname, contype, convalidated FROM pg_constraint WHERE conrelid = 'random_alter'::regclass ORDER BY 1")
	}
	return out
}

func (g alterGenerator) subcommand() string {
	c, name := g.column(), g.pick("random_k1", "random_k2")
	switch g.IntN(12) {
	case 0, 1:
		add := fmt.Sprintf("ADD %s %s%s%s", c, g.typeName(), g.pick("", " DEFAULT "+g.value(), " DEFAULT 5 + (random() / 4)::int"),
			g.pick("", "", " NOT NULL", " UNIQUE", " CHECK (concat("+c+") <> '2')"))
		return g.pick(add, "DROP IF EXISTS "+c+", "+add)
	case 2:
		return "DROP " + c
	case 3, 4:
		// Unlike PostgreSQL, Alluvium converts text to numbers without USING, in defaults too.
		using := g.pick(c+"::int", c+"::int / 2", "nullif("+c+"::int, 2)", "coalesce("+g.column()+"::int, id)", "id * 30")
		return fmt.Sprintf("ALTER %s DROP DEFAULT, ALTER %[1]s TYPE %s USING %s", c, g.typeName(), using)
	case 5:
		return "ALTER " + c + " TYPE " + g.pick("text", "varchar(2)")
	case 6:
		return "ALTER " + c + g.pick(" SET NOT NULL", " DROP NOT NULL")
	case 7:
		return "ALTER " + c + g.pick(" SET DEFAULT "+g.value(), " DROP DEFAULT")
	case 8:
		return "ADD " + g.pick("", "CONSTRAINT "+name) + g.pick(" PRIMARY KEY (", " UNIQUE (") + c + g.pick(")", ", id)")
	case 9:
		return fmt.Sprintf("ADD CONSTRAINT %s CHECK (concat(%s) <> %s)%s", name, c, g.value(), g.pick("", " NOT VALID"))
	case 10:
		return "VALIDATE CONSTRAINT " + name
	}
	return "DROP CONSTRAINT IF EXISTS " + g.pick(name, "random_alter_pkey", "random_alter_"+c+"_key")
}
