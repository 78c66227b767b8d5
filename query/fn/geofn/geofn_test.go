package geofn

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		st_point(float8,float8) 1; 2 => \x0101000000000000000000f03f0000000000000040
		stgeomfromtext(text) POINT(1 2) => \x0101000000000000000000f03f0000000000000040
		st_geomfromtext(text) POINT(1 => ERROR 22P02
		st_polygon(text) POINT(1 2) => ERROR 22023
		st_y(bytea) \x0101000000000000000000f03f0000000000000040 => 2
		st_x(bytea) \x01 => ERROR 22023
		st_distance(bytea,bytea) \x0101000000000000000000f03f0000000000000040; \x010100000000000000000010400000000000001840 => 5
		st_equals(bytea,bytea) \x0101000000000000000000f03f0000000000000040; \x0101000000000000000000f03f0000000000000040 => t
	`)
}
