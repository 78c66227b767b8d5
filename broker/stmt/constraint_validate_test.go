package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestNewConstraintsValidateStoredRows(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k int primary key)
		create table t (a int, b int)
		insert into t values (1, 1), (1, null), (2, null)
		alter table t add unique (a) => 23505
		alter table t add unique (b)
		alter table t add primary key (b) => 23502
		alter table t alter b set not null => 23502
		alter table t add check (b > 0)
		alter table t add constraint big check (a > 1) => 23514
		alter table t add constraint big check (a > 1) not valid
		insert into t values (0) => 23514
		alter table t validate constraint big => 23514
		alter table t add foreign key (b) references p => 23503
		insert into p values (1)
		alter table t add foreign key (b) references p
		delete from p => 23503
	`)
}
