package textfn

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
)

func TestTrimWithLongCutset(t *testing.T) {
	cutset := column.TextValue(strings.Repeat("é", maxScannedCutset) + "ü")
	for name, want := range map[string]string{"btrim": "aé b", "ltrim": "aé bü", "rtrim": "üéaé b"} {
		if got, err := fntest.Call(t, Register, name, column.TextValue("üéaé bü"), cutset); err != nil || string(got.B) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got.B, err, want)
		}
	}
}

func TestPadWithInvalidUTF8(t *testing.T) {
	got, err := fntest.Call(t, Register, "lpad", column.TextValue("a"), column.IntValue(schema.Int32, 5), column.TextValue("\x80"))
	if err != nil || string(got.B) != "a" {
		t.Errorf("got %q, %v", got.B, err)
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, Register, `
		length(text) héllo => 5
		initcap(text) hi THOMAS => Hi Thomas
		substring(text,int4,int4) héllo; 0; 3 => hé
		substring(text,int4,int4) a; 1; -1 => ERROR 22011
		right(text,int4) abcde; -2 => cde
		lpad(text,int4,text) hi; 5; xy => xyxhi
		repeat(text,int4) ab; 3 => ababab
		replace(text,text,text) abab; a; xx => xxbxxb
		translate(text,text,text) 12345; 143; ax => a2x5
		split_part(text,text,int4) a,b,c; ,; -1 => c
		concat_ws(text,int4,text,text) -; 1; NULL; b => 1-b
		format(text,text,text) %I=%L; My; it's => "My"='it''s'
		encode(bytea,text) abc; base64 => YWJj
		unistr(text) d\0061t => dat
		~~*(text,text) Hello; h_l% => t
		regexp_replace(text,text,text,text) abab; (a); \1\1; g => aabaab
		regexp_match(text,text) ab; (a)(x)? => {a,NULL}
		regexp_instr(text,text,int4,int4) abab; b; 1; 2 => 4
		regexp_split_to_array(text,text) a1b22c; \d+ => {a,b,c}
		substring(text,text,text) foobar; %#"o_b#"%; # => oob
	`)
}
