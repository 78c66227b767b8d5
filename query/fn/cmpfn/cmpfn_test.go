package cmpfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		=(float8,float8) NaN; NaN => t
		>(float8,float8) NaN; Infinity => t
		=(numeric,numeric) 1.0; 1.00 => t
		=(bpchar,bpchar) a  ; a => t
		=(text,text) a  ; a => f
		=(interval,interval) 1 month; 30 days => t
		!=(int4,int4) 1; 2 => t
		<(int4[],int4[]) {1,2}; {1,2,0} => t
		~<~(text,text) B; a => t
		=(xid,int4) 7; 7 => t
		coalesce(int4,int4) NULL; 2 => 2
		nullif(int4,int4) 1; 1 => NULL
		greatest(int4,int4,int4) 1; NULL; 3 => 3
		num_nulls(int4,text) NULL; a => 1
	`)
}
