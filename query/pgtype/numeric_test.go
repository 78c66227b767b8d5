package pgtype

import (
	"fmt"
	"math/big"
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The values are near powers of ten, where rounding can add the digit that overflows a type.
func TestFitDecimalAgreesWithFitNumeric(t *testing.T) {
	values := []column.Decimal{{}, column.NaN}
	for digits := range 38 {
		for _, offset := range []int64{0, -1, -5, -6} {
			coef := new(big.Int).Add(column.Pow10(digits), big.NewInt(offset))
			for _, scale := range []int{0, 1, 3, 13, 38} {
				for _, c := range []*big.Int{coef, new(big.Int).Neg(coef)} {
					d, _ := column.Numeric{Coef: c, Scale: scale}.Decimal()
					values = append(values, d)
				}
			}
		}
	}
	for _, digits := range [][2]int{{1, 0}, {5, -2}, {300, 2}, {2, 5}, {18, 0}, {18, 2}, {19, 0}, {30, 12}, {38, 2}, {38, 38}, {60, 12}} {
		typ := schema.NumericOf(digits[0], digits[1])
		for _, d := range values {
			got, err := FitDecimal(d, typ)
			want, wantErr := FitNumeric(column.NumericOf(d), typ)
			if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
				t.Fatalf("%s as %s: got %v (%v), want %v (%v)", d, typ, got, err, want, wantErr)
			}
		}
	}
}
