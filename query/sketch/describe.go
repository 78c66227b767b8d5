package sketch

import (
	"fmt"
	"math"

	"github.com/apache/datasketches-go/cpc"
	"github.com/apache/datasketches-go/theta"
)

// report builds a text summary of a sketch, in the format of toString in the Java DataSketches
// library.
type report struct {
	text   []byte
	format string // fmt format for the label of a line
}

func (r *report) line(label string, value any) {
	if x, ok := value.(float64); ok {
		value = string(AppendJavaFloat(nil, x, 64))
	}
	r.text = fmt.Appendln(fmt.Appendf(r.text, r.format, label), value)
}

var seedText = fmt.Sprintf("%x | %[1]d", thetaSeedHash)

// DescribeTheta returns the summary of an encoded theta sketch.
func DescribeTheta(encoded []byte) ([]byte, error) {
	own := NewTheta(math.MaxInt32)
	if err := own.Merge(encoded); err != nil {
		return nil, err
	}
	s, err := theta.Decode(own.Append(nil), thetaSeed)
	if err != nil {
		return nil, malformed(encoded, "theta sketch")
	}
	class, seed := "DirectCompactSketch", seedText
	switch {
	case s.IsEmpty():
		class, seed = "EmptyCompactSketch", "0 | 0"
	case s.NumRetained() == 1 && !s.IsEstimationMode():
		class = "SingleItemSketch"
	}
	upper, _ := s.UpperBound(2) // cannot fail for 2 standard deviations
	lower, _ := s.LowerBound(2)
	r := report{fmt.Appendf(nil, "\n### %s SUMMARY: \n", class), "   %-24s: "}
	r.line("Estimate", s.Estimate())
	r.line("Upper Bound, 95% conf", upper)
	r.line("Lower Bound, 95% conf", lower)
	r.line("Theta (double)", s.Theta())
	r.line("Theta (long)", s.Theta64())
	r.line("Theta (long) hex", fmt.Sprintf("%016x", s.Theta64()))
	r.line("EstMode?", s.IsEstimationMode())
	r.line("Empty?", s.IsEmpty())
	r.line("Ordered?", len(own.hashes) < 2 || encoded[5]&flagOrdered != 0)
	r.line("Retained Entries", s.NumRetained())
	r.line("Seed Hash", seed)
	return append(r.text, "### END SKETCH SUMMARY\n"...), nil
}

// DescribeCPC returns the summary of an encoded CPC sketch.
func DescribeCPC(encoded []byte) ([]byte, error) {
	s, err := ReadCPC(encoded)
	if err != nil {
		return nil, err
	}
	var state *cpc.CpcCompressedState
	var rows []uint64
	err = safeDecode(encoded, cpcKind, func() error {
		if state, err = cpc.NewCpcCompressedStateFromSketch(s); err == nil {
			rows, err = bitMatrix(s)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	k, coupons := len(rows), int(state.NumCoupons)
	offset, pairs := cpcExceptions(rows)
	if !state.WindowIsValid {
		pairs = coupons
	}
	errorConst := math.Ln2
	if !state.MergeFlag {
		errorConst = math.Sqrt(math.Ln2 / 2)
	}
	r := report{[]byte("### CPC SKETCH - PREAMBLE:\n"), "  %-15s: "}
	r.line("Flavor", cpcFlavor(coupons, k))
	r.line("LgK", state.LgK)
	r.line("Merge Flag", state.MergeFlag)
	r.line("Error Const", errorConst)
	r.line("RSE", errorConst/math.Sqrt(float64(k)))
	r.line("Seed Hash", seedText)
	r.line("Num Coupons", coupons)
	r.line("Num Pairs (SV)", pairs)
	r.line("First Inter Col", state.FiCol)
	r.line("Valid Window", state.WindowIsValid)
	r.line("Valid PairTable", state.CsvIsValid)
	r.line("Window Offset", offset)
	r.line("KxP", state.Kxp)
	r.line("HIP Accum", state.HipEstAccum)
	return append(r.text, "### END CPC SKETCH"...), nil
}

// cpcFlavor names the representation for a coupon count and k rows.
func cpcFlavor(coupons, k int) string {
	switch {
	case coupons == 0:
		return "EMPTY"
	case 32*coupons < 3*k:
		return "SPARSE"
	case 2*coupons < k:
		return "HYBRID"
	case 8*coupons < 27*k:
		return "PINNED"
	}
	return "SLIDING"
}
