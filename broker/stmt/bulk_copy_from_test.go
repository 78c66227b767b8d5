package stmt_test

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
)

func TestCSVInput(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int, v text)
		copy t from stdin (format csv) << 1,;2,"";3,"a""b";4,"a;b";5,a"b,"c => COPY 5
		copy t from stdin (format csv, force_not_null (v)) << 6,
		copy t from stdin (format csv, force_null (v)) << 7,""
		copy t from stdin (format csv, null 'NA', escape '\') << 8,NA;9,"NA";10,"\""
		select to_json(array_agg(v order by k)) from t => [null,"","a\"b","a\nb","ab,c","",null,null,"NA","\""]
		copy t from stdin (format csv, header match) << k,v;1,a => COPY 1
		copy t from stdin (format csv, header match) << v,k;1,a => 22P04
		copy t from stdin (format csv) << 1,"a => 22P04
		copy t from stdin (format csv) << 1,a,b => 22P04
	`)
}

func TestTextInput(t *testing.T) {
	testengine.RunScript(t, `
		create temp table t (k int, v text)
		copy t from stdin (delimiter ',') << 1,\N;2,\\N;3,a\,b;4,\101\t\q;5,;\.;6,ignored => COPY 5
		select to_json(array_agg(v order by k)) from t => [null,"\\N","a,b","A\tq",""]
		copy t (v) from stdin << \xff => 22021
	`)
}

func TestCopyEnforcesConstraints(t *testing.T) {
	testengine.RunScript(t, `
		create table p (k smallint primary key)
		create table t (id serial, k smallint not null references p check (k > 0), v varchar(1), g int generated always as (k * 2) stored)
		copy p from stdin << 1;2 => COPY 2
		copy t (k) from stdin << 2 => COPY 1
		copy t (k) from stdin << 1;\N => 23502
		copy t (k) from stdin << 1;0 => 23514
		copy t (k) from stdin << 1;3 => 23503
		copy t (k) from stdin << 1;x => 22P02
		copy t (k) from stdin << 32768 => 22003
		copy t (k, v) from stdin (format csv) << 1,ab => 22001
		copy t (g) from stdin << 1 => 42P10
		select * from t => 1|2||4
		copy t to stdout (format csv) => 1,2,
	`)
}

func TestBinaryInput(t *testing.T) {
	const (
		header  = "PGCOPY;\xff\r;\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"
		seven   = "\x00\x01" + "\x00\x00\x00\x04" + "\x00\x00\x00\x07"
		null    = "\x00\x01" + "\xff\xff\xff\xff"
		trailer = "\xff\xff"
	)
	script := "create temp table t (a int)\n"
	for _, c := range []struct{ input, want string }{
		{header + seven + null + trailer, "COPY 2"},
		{"X" + header[1:] + trailer, "22P04"},
		{header + seven[:7], "22P04"},
		{header + "\x00\x02" + seven[2:] + seven[2:] + trailer, "22P04"},
		{header + "\x00\x01\xff\xff\xff\xfe" + trailer, "22P04"},
	} {
		script += "copy t from stdin (format binary) << " + c.input + " => " + c.want + "\n"
	}
	testengine.RunScript(t, script+"select count(*), sum(a) from t => 2|7")
}
