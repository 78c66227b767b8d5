package pinotfn

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/geo"
)

// geoJSON is a GeoJSON geometry or feature (RFC 7946).
type geoJSON struct {
	Type        string
	Coordinates any
	Geometries  []geoJSON
	Geometry    *geoJSON
}

// parseGeoJSON parses a geometry, or the geometry of a feature. It ignores Z coordinates.
func parseGeoJSON(text []byte) (*geo.Geometry, error) {
	var doc geoJSON
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber() // the WKT parser limits the numbers that are slow to convert
	if err := d.Decode(&doc); err != nil {
		return nil, fmt.Errorf("invalid GeoJSON: %w", err)
	}
	if len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return nil, errors.New("invalid GeoJSON: unexpected text after the value")
	}
	wkt, err := doc.appendWKT(nil) // the WKT parser validates the geometry
	if err != nil {
		return nil, fmt.Errorf("invalid GeoJSON: %w", err)
	}
	return geo.ParseWKT(string(wkt))
}

func (g *geoJSON) appendWKT(dst []byte) (_ []byte, err error) {
	switch {
	case g.Type == "Feature" && g.Geometry != nil:
		return g.Geometry.appendWKT(dst)
	case g.Type == "" || strings.ContainsAny(g.Type, " (;"):
		return nil, errors.New("the \"type\" field is missing")
	}
	dst = append(dst, g.Type...)
	for i := range g.Geometries {
		if dst, err = g.Geometries[i].appendWKT(append(dst, "(,"[min(i, 1)])); err != nil {
			return nil, err
		}
	}
	list, _ := g.Coordinates.([]any)
	switch {
	case len(g.Geometries) > 0:
		return append(dst, ')'), nil
	case len(list) == 0:
		return append(dst, " EMPTY"...), nil
	case g.Type == "Point":
		list = []any{list}
	}
	return appendPositions(dst, list)
}

// appendPositions appends a GeoJSON position, or nested arrays of positions, as WKT.
func appendPositions(dst []byte, v any) (_ []byte, err error) {
	list, _ := v.([]any)
	if len(list) == 0 {
		return nil, errors.New("coordinates are missing")
	}
	if x, ok := list[0].(json.Number); ok && len(list) > 1 {
		if y, ok := list[1].(json.Number); ok {
			return append(append(append(dst, x...), ' '), y...), nil
		}
	}
	for i, item := range list {
		if dst, err = appendPositions(append(dst, "(,"[min(i, 1)]), item); err != nil {
			return nil, err
		}
	}
	return append(dst, ')'), nil
}
