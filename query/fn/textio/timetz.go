package textio

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

func parseTimeTZ(ctx *fn.Context, s string) ([]byte, error) {
	p := timeParser{text: s, typ: schema.Time, ctx: ctx}
	if !p.iso(strings.TrimSpace(s)) {
		if err := p.words(s); err != nil {
			return nil, err
		}
	}
	local, err := p.value()
	if err != nil {
		return nil, err
	}
	east := p.offset
	if p.zone != nil || p.have&haveZone == 0 {
		zone := p.zone
		if zone == nil {
			if zone, err = fn.SessionZone(ctx); err != nil {
				return nil, err
			}
		}
		east = fn.ZoneNow(ctx, zone)
		if p.have&haveDate == haveDate { // the date decides whether daylight saving time applies
			wall := pgtime.DayNumber(p.year, p.month, p.day)*pgtime.MicrosPerDay + local
			east = (wall - pgtime.FromLocal(zone, wall)) / pgtime.MicrosPerSecond
		}
	}
	return pgtime.AppendTimeTZ(nil, local, east), nil
}

func formatTimeTZ(dst, b []byte) []byte {
	local, east := pgtime.TimeTZ(b)
	dst = appendTime(dst, local)
	sign := byte('+')
	if east < 0 {
		sign, east = '-', -east
	}
	dst = append(dst, sign, '0'+byte(east/36000), '0'+byte(east/3600%10))
	if east%3600 != 0 {
		dst = append(dst, ':', '0'+byte(east/600%6), '0'+byte(east/60%10))
	}
	if east%60 != 0 {
		dst = append(dst, ':', '0'+byte(east%60/10), '0'+byte(east%10))
	}
	return dst
}
