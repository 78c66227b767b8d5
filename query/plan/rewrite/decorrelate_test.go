package rewrite_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestDecorrelation(t *testing.T) {
	plantest.Cases{
		Property: plantest.ExplainMatches("(Semi|Anti|Left) Join|SubPlan|Lateral"),
	}.Run(t, `
		select 1 from users u where exists (select from events e where e.id = u.id) => Semi Join
		select 1 from users u where not exists (select from events e where e.id = u.id) => Anti Join
		select 1 from users u where id in (select id from events e where e.day = u.born) => Semi Join
		select (select count(*) from events e where e.id = u.id) from users u => Left Join
		select exists (select from events e where e.id = u.id) from users u => Left Join
	`)
}
