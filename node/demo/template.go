package demo

import (
	"fmt"
	"math"
	"strconv"
	"text/template"
	"time"
)

// templateFuncs provides the functions of record templates. Its random values are deterministic.
type templateFuncs struct {
	rng Generator // used only as a random source
}

func (f *templateFuncs) template(text string) (*template.Template, error) {
	return template.New("record").Funcs(template.FuncMap{
		"add": arithmetic(func(a, b float64) float64 { return a + b }),
		"sub": arithmetic(func(a, b float64) float64 { return a - b }),
		"mul": arithmetic(func(a, b float64) float64 { return a * b }),
		"div": arithmetic(func(a, b float64) float64 { return a / b }),
		"mod": arithmetic(math.Mod),
		"sin": func(a any) (float64, error) { x, err := number(a); return math.Sin(x), err },
		// whole truncates to an integer; fixed formats with a number of decimal places.
		"whole": func(a any) (int, error) { x, err := number(a); return int(x), err },
		"fixed": func(digits int, a any) (string, error) {
			x, err := number(a)
			return strconv.FormatFloat(x, 'f', digits, 64), err
		},
		// int is uniform in [lo, hi]; pick chooses an argument; chance is true with the given
		// probability.
		"int":    func(lo, hi int) int { return lo + f.rng.below(hi-lo+1) },
		"pick":   func(texts ...string) string { return texts[f.rng.below(len(texts))] },
		"chance": func(share float64) bool { return f.rng.fraction() < share },
		// time formats from + seconds with a Go time layout.
		"time": func(layout, from string, seconds any) (string, error) {
			t, err := f.after(from, seconds)
			return t.Format(layout), err
		},
		"millis": func(from string, seconds any) (int64, error) {
			t, err := f.after(from, seconds)
			return t.UnixMilli(), err
		},
	}).Parse(text)
}

func (f *templateFuncs) after(from string, seconds any) (time.Time, error) {
	s, err := number(seconds)
	if err != nil {
		return time.Time{}, err
	}
	t, err := time.Parse(time.RFC3339, from)
	return t.Add(time.Duration(math.Round(s*1e6)) * time.Microsecond), err
}

func arithmetic(f func(a, b float64) float64) func(a, b any) (float64, error) {
	return func(a, b any) (float64, error) {
		x, err := number(a)
		if err != nil {
			return 0, err
		}
		y, err := number(b)
		return f(x, y), err
	}
}

func number(v any) (float64, error) {
	switch v := v.(type) {
	case int:
		return float64(v), nil
	case float64:
		return v, nil
	}
	return 0, fmt.Errorf("%v is not a number", v)
}
