package pinotconf

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var dataTypes = schema.DataTypes()

// parseDataType reads the dataType of a field spec.
func parseDataType(text string) (schema.Type, error) {
	if base := strings.TrimRight(text, "[]"); base != text {
		return parseNested(base, (len(text)-len(base))/2)
	}
	name, args, hasArgs := strings.Cut(strings.ToUpper(strings.TrimSpace(text)), "(")
	name = strings.TrimSpace(name)
	var typ schema.Type
	var names []string
	for _, p := range dataTypes {
		if p.Name == name {
			typ = p.Type
		}
		names = append(names, p.Name)
	}
	if typ.ID == schema.TypeInvalid {
		if near, ok := nearest(name, names); ok {
			return typ, fmt.Errorf("unknown type %q, did you mean %s?", text, near)
		}
		return typ, fmt.Errorf("unknown type %q; the types are %s", text, strings.Join(names, ", "))
	}
	if !hasArgs {
		return typ, nil
	}
	return withModifiers(typ, name, text, args)
}

// parseNested reads INT[][], the type of a column with arrays of several dimensions.
func parseNested(base string, dimensions int) (schema.Type, error) {
	t, err := parseDataType(base)
	if err != nil {
		return t, err
	}
	if dimensions < 2 || dimensions > schema.MaxDimensions {
		return t, fmt.Errorf("a multidimensional array of %s must have 2 to %d dimensions", base, schema.MaxDimensions)
	}
	if t != (schema.Type{ID: t.ID}) {
		return t, fmt.Errorf("invalid element type %s: a multidimensional array does not accept type modifiers", base)
	}
	t.List, t.More = true, uint8(dimensions-1)
	return schema.NestedOf(t), nil
}

func withModifiers(typ schema.Type, name, text, args string) (schema.Type, error) {
	args, closed := strings.CutSuffix(strings.TrimSpace(args), ")")
	if !closed {
		return typ, fmt.Errorf("type %q has no closing parenthesis", text)
	}
	var nums []int
	for _, a := range strings.Split(args, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(a))
		if err != nil || n < 0 {
			return typ, fmt.Errorf("type %q: %q is not a number", text, strings.TrimSpace(a))
		}
		nums = append(nums, n)
	}
	switch {
	case name == "NUMERIC" && len(nums) <= 2:
		return numericType(text, nums)
	case (name == "VARCHAR" || name == "CHAR" || typ.IsBits()) && len(nums) == 1 && nums[0] >= 1 && nums[0] <= 10_485_760:
		typ.Length = int32(nums[0])
		return typ, nil
	case name == "VARCHAR" || name == "CHAR" || typ.IsBits():
		return typ, fmt.Errorf("type %q: the length must be an integer between 1 and 10485760", text)
	}
	return typ, fmt.Errorf("type %q takes no modifiers", text)
}

func numericType(text string, nums []int) (schema.Type, error) {
	typ, scale := schema.Numeric, 0
	if len(nums) == 2 {
		scale = nums[1]
	}
	if nums[0] < 1 || nums[0] > schema.MaxPrecision {
		return typ, fmt.Errorf("type %q: the precision must be between 1 and %d", text, schema.MaxPrecision)
	}
	if scale > nums[0] {
		return typ, fmt.Errorf("type %q: the scale must not exceed the precision", text)
	}
	typ.Precision, typ.Scale = uint8(nums[0]), uint8(scale)
	return typ, nil
}
