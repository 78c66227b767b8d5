package physical_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestJoinPredicatePlacement(t *testing.T) {
	plantest.Cases{Template: "select e.qty, u.name from events e %s", Property: plantest.FilteredTables}.Run(t, `
		join users u on e.id = u.id where e.id = 1 => events, users
		join users u on e.id = u.id and e.ok => events
		join users u on e.id = u.id where e.ok or u.name = 'a' =>
		join users u on e.id = u.id where qty = 1 and name = 'a' or qty = 2 and name = 'b' => events, users
		-- ON never removes rows of a preserved side, and WHERE must see the NULL-extended rows.
		left join users u on e.id = u.id and e.ok =>
		left join users u on e.id = u.id and u.id = 1 => users
		left join users u on e.id = u.id where e.ok => events
		left join users u on e.id = u.id where u.name is null =>
		left join users u on e.id = u.id where coalesce(u.name, 'a') = 'a' =>
		right join users u on e.id = u.id and e.ok and u.name = 'a' => events
		full join users u on e.id = u.id and e.ok and u.name = 'a' =>
	`)
}

func TestJoinMethodAndSides(t *testing.T) {
	plantest.Cases{
		Template: "select * from %s",
		Options:  plantest.TPCHOptions(),
		Property: plantest.ExplainMatches("[A-Z][A-Za-z ]* Join|on [a-z]+"),
	}.Run(t, `
		nation, customer where c_nationkey = n_nationkey => on customer, Inner Join, on nation
		customer, nation where c_nationkey = n_nationkey => on customer, Inner Join, on nation
		nation right join customer on c_nationkey = n_nationkey => on customer, Left Join, on nation
		customer full join nation on c_nationkey = n_nationkey => Hash Full Join, on customer, on nation
		nation, region where n_regionkey <> r_regionkey => Nested Loop Join, on nation, on region
		nation, region where n_regionkey = r_regionkey and n_name = 'a' or n_regionkey = r_regionkey and r_name = 'b' => on nation, Inner Join, on region
	`)
}
