package fn

import (
	"encoding/binary"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A timetz value is stored as the UTC time of day in microseconds, plus one day to keep it
// positive, and the zone offset in seconds west of UTC. Both are big-endian, so that byte order
// equals PostgreSQL's sort order.

func AppendTimeTZ(dst []byte, local, east int64) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(local-east*MicrosPerSecond+MicrosPerDay))
	return binary.BigEndian.AppendUint32(dst, uint32(-east)^1<<31)
}

// TimeTZ decodes a timetz into the local time of day in microseconds and the offset in seconds
// east of UTC.
func TimeTZ(b []byte) (local, east int64) {
	if len(b) != 12 {
		return 0, 0
	}
	east = -int64(int32(binary.BigEndian.Uint32(b[8:]) ^ 1<<31))
	return int64(binary.BigEndian.Uint64(b)) - MicrosPerDay + east*MicrosPerSecond, east
}

func parseTimeTZ(ctx *Context, s string) ([]byte, error) {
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
			if zone, err = sessionZone(ctx); err != nil {
				return nil, err
			}
		}
		east = zoneNow(ctx, zone)
		if p.have&haveDate == haveDate { // the date decides whether daylight saving time applies
			wall := dayNumber(p.year, p.month, p.day)*MicrosPerDay + local
			east = (wall - fromLocal(zone, wall)) / MicrosPerSecond
		}
	}
	return AppendTimeTZ(nil, local, east), nil
}

// zoneNow returns the seconds east of UTC that a zone has at the statement's time.
func zoneNow(ctx *Context, zone *time.Location) int64 {
	now := int64(0)
	if ctx != nil {
		now = ctx.NowMicros
	}
	_, east := time.UnixMicro(now).In(zone).Zone()
	return int64(east)
}

func formatTimeTZ(dst, b []byte) []byte {
	local, east := TimeTZ(b)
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

// castTimeTZ converts between timetz, time and timestamptz.
func castTimeTZ(c *castArgs) error {
	zone, err := sessionZone(c.ctx)
	if err != nil {
		return err
	}
	return c.each(func(i int) error {
		if c.v.Type.ID == schema.TypeTimeTZ {
			local, _ := TimeTZ(c.v.Bytes(i))
			c.out.Append(column.IntValue(c.to, local))
			return nil
		}
		local, east := c.v.Int64s[i], int64(0)
		if c.v.Type.ID == schema.TypeTimestampTZ {
			_, seconds := time.UnixMicro(local).In(zone).Zone()
			east = int64(seconds)
			local = ((local+east*MicrosPerSecond)%MicrosPerDay + MicrosPerDay) % MicrosPerDay
		} else {
			east = zoneNow(c.ctx, zone)
		}
		c.out.AppendBytes(AppendTimeTZ(nil, local, east))
		return nil
	})
}

// registerTimePrecision registers OVERLAPS, and the functions that round fractional seconds for
// timestamp(0) or CURRENT_TIME(3).
func registerTimePrecision(r *registry) {
	for _, t := range []string{"time", "timestamp", "timestamptz"} {
		r.row(t+"("+t+",int4) "+t, func(c *call, i int) error {
			return c.PutInt64(roundMicros(c.Int64(0, i), c.Int32(1, i), roundingOriginOf(c.args[0].Type)))
		})
	}
	r.row("timetz(timetz,int4) timetz", func(c *call, i int) error {
		local, east := TimeTZ(c.bytes(0, i))
		return c.putBytes(AppendTimeTZ(nil, roundMicros(local, c.Int32(1, i), 0), east))
	})
	for _, t := range []string{"time", "timestamp", "timestamptz"} {
		r.row("overlaps("+t+","+t+","+t+","+t+") bool null", overlapsRow)
	}
}

// overlapsRow implements OVERLAPS. The endpoints of a period may be in either order, and the result
// can be known even if one is NULL.
func overlapsRow(c *call, i int) error {
	type end struct {
		at    int64
		known bool
	}
	at := func(k int) end { return end{c.args[k].Value(i).I, !c.isNull(k, i)} }
	period := func(a, b end) (from, to end, ok bool) {
		if !a.known || b.known && b.at < a.at {
			a, b = b, a
		}
		return a, b, a.known
	}
	s1, e1, ok1 := period(at(0), at(1))
	s2, e2, ok2 := period(at(2), at(3))
	if !ok1 || !ok2 {
		return c.PutNull()
	}
	if s2.at > s1.at {
		s1, e1, s2, e2 = s2, e2, s1, e1
	}
	switch {
	case s1.at == s2.at:
		if !e1.known || !e2.known {
			return c.PutNull()
		}
		return c.putBool(true)
	case !e2.known: // period 1 starts later, and the end of period 2 is unknown
		return c.PutNull()
	case s1.at < e2.at:
		return c.putBool(true)
	}
	if !e1.known {
		return c.PutNull()
	}
	return c.putBool(false)
}
