package pinotfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/mathfn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
)

func registerWithDependencies(r *fn.Registry) {
	mathfn.Register(r)
	textfn.Register(r)
	Register(r)
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, registerWithDependencies, `
		/(float8,float8) 1; 0 => Infinity
		rounddecimal(float8,int4) 2.675; 2 => 2.68
		toint(float8) 1e20 => 2147483647
		substr(text,int4,int4) hello; 1; 3 => el
		strpos(text,text) abc; x => -1
		splitpart(text,text,int4) a,,b; ,; 1 => b
		levenshteindistance(text,text) kitten; sitting => 3
		soundex(text) Ashcraft => A261
		regexpreplace(text,text,text) ab; (a)(b); $2$1 => ba
		arrayunionint(int4[],int4[]) {2,1}; {1,3} => {2,1,3}
		datetrunc(text,int8) hour; 3700000 => 3600000
		datetimeconvertlong(int8,text,text,text) 1000000; 1:MILLISECONDS:EPOCH; 1:MINUTES:EPOCH; 15:MINUTES => 15
		todatetime(int8,text) 86400000; yyyy-MM-dd => 1970-01-02
		toepochsecondsmv(int8[]) {1000,2500} => {1,2}
		jsonpathstring(text,text) {"a":[{"n":1},{"n":2}]}; $.a[?(@.n > 1)].n => [2]
		jsonpathlong(text,text,int8) {}; $.a; 7 => 7
		md2(bytea) abc => da853b0d3f88d99b30283a69e6ded6bb
		urldomainwithoutwww(text) http://www.example.org/a => example.org
		ipsubnetmax(text) 10.0.0.0/8 => 10.255.255.255
		encodegeohash(float8,float8,int4) 42.6; -5.6; 5 => ezs42
	`)
}

// The ...MV functions take a long array in slices.
func TestElementwiseOnALongArray(t *testing.T) {
	const elements, null = 1000, 700
	millis := column.New(schema.Int64, elements)
	for i := range elements {
		if i == null {
			millis.AppendNull()
		} else {
			millis.Append(column.IntValue(schema.Int64, int64(i)*1000))
		}
	}
	got, err := fntest.Call(t, registerWithDependencies, "toepochsecondsmv", column.Value{Type: schema.Int64.AsList(), List: millis})
	if err != nil || got.List.N != elements {
		t.Fatalf("got %+v, %v", got, err)
	}
	for i := range elements {
		if v := got.List.Value(i); v.Null != (i == null) || !v.Null && v.I != int64(i) {
			t.Fatalf("element %d is %+v", i, v)
		}
	}
}
