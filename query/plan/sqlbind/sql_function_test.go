package sqlbind_test

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/sql"
)

// definitionCatalog adds views and SQL functions to a catalog.
type definitionCatalog struct {
	plan.Catalog
	views     map[string]*plan.View
	functions map[string][]*plan.Function
}

func (c *definitionCatalog) Functions(_, name string) []*plan.Function { return c.functions[name] }

func (c *definitionCatalog) Relation(ctx context.Context, schemaName, name string, quoted bool) (*plan.Relation, error) {
	if v := c.views[name]; v != nil {
		return &plan.Relation{View: v}, nil
	}
	return c.Catalog.Relation(ctx, schemaName, name, quoted)
}

func TestViewsAndFunctionsAreExpanded(t *testing.T) {
	parse := func(text string) *sql.Statement {
		list, err := sql.Parse(text, false)
		if err != nil {
			t.Fatal(err)
		}
		return &list[0]
	}
	lazy := func(text string) plan.LazyStatement {
		return func() (*sql.Statement, error) { return parse(text), nil }
	}
	c := &definitionCatalog{Catalog: plantest.NewCatalog()}
	c.views = map[string]*plan.View{
		"births":  {Name: "births", Catalog: c, Stmt: parse("select born from users"), Names: []string{"d"}},
		"endless": {Name: "endless", Catalog: c, Stmt: parse("select * from endless")},
	}
	args := []plan.FunctionArg{{Name: "a", Type: schema.Int32}, {Name: "b", Type: schema.Int32, Default: lazy("select 1")}}
	c.functions = map[string][]*plan.Function{
		"f": {{Name: "f", Catalog: c, Args: args, Returns: schema.Int64, Body: lazy("select a - $2")}},
		"g": {{Name: "g", Catalog: c, Args: args, Returns: schema.Date, Set: true, Body: lazy("select born from users where id = a")}},
	}
	plantest.Cases{Options: plan.Options{Catalog: c}, Property: plantest.ColumnTypes}.Run(t, `
		select d from births => date
		select born from births => 42703
		with users as (select 1 born) select * from births => date
		select * from endless => 54001
		select f(small) from events => bigint
		select * from g(1) => date
		select f() => 42883
		select f(1, c := 2) => 42883
		select f(a := 1, 2) => 42601
	`)
	plantest.Cases{Options: plan.Options{Catalog: c}, Property: plantest.ExplainMatches("Output: .*")}.Run(t, `
		select f(5), f(5, 2), f(b := 5, a := 7) => Output: 4, 3, 2
	`)
}
