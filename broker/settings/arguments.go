package settings

import (
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// SplitSwitches splits the options startup parameter at unescaped whitespace.
func SplitSwitches(text string) []string {
	var words []string
	var cur strings.Builder
	in := false
	for i := 0; i < len(text); i++ {
		switch ch := text[i]; {
		case ch == '\\' && i+1 < len(text):
			i++
			cur.WriteByte(text[i])
			in = true
		case ch == ' ' || ch == '\t' || ch == '\n':
			if in {
				words = append(words, cur.String())
				cur.Reset()
				in = false
			}
		default:
			cur.WriteByte(ch)
			in = true
		}
	}
	if in {
		words = append(words, cur.String())
	}
	return words
}

// JoinArguments joins the arguments of SET as PostgreSQL does.
func JoinArguments(args []*pg.Node) (string, error) {
	var parts []string
	for _, a := range args {
		v, err := settingArg(a)
		if err != nil {
			return "", err
		}
		parts = append(parts, v)
	}
	return strings.Join(parts, ", "), nil
}

func settingArg(n *pg.Node) (string, error) {
	if tc := n.GetTypeCast(); tc != nil { // SET TIME ZONE INTERVAL '+02:00' HOUR TO MINUTE
		return offsetZone(tc.Arg.GetAConst().GetSval().GetSval())
	}
	c := n.GetAConst()
	switch v := c.GetVal().(type) {
	case *pg.A_Const_Sval:
		return v.Sval.Sval, nil
	case *pg.A_Const_Ival:
		return strconv.Itoa(int(v.Ival.Ival)), nil
	case *pg.A_Const_Fval:
		return v.Fval.Fval, nil
	case *pg.A_Const_Boolval:
		return OnOff(v.Boolval.Boolval), nil
	}
	return "", sqlerr.New(sqlerr.SyntaxError, "SET requires constant values")
}

// offsetZone converts the UTC offset of SET TIME ZONE INTERVAL to a POSIX time zone. POSIX offsets
// have the opposite sign, so "+02:00" becomes "-02:00".
func offsetZone(interval string) (string, error) {
	v := strings.TrimSpace(interval)
	sign := "-"
	if strings.HasPrefix(v, "-") {
		sign = "+"
	}
	v = sign + strings.TrimLeft(v, "+-")
	if _, err := pgtime.LoadZone(v); err != nil {
		return "", sqlerr.New(sqlerr.InvalidParameter, "invalid interval for time zone: %q", interval).WithHint("Specify hours and minutes, such as '+02:00'.")
	}
	return v, nil
}
