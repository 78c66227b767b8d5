package pgtime

import "encoding/binary"

// A timetz value is stored as the UTC time of day in microseconds, plus one day to keep it
// positive, and the zone offset in seconds west of UTC. Both are big-endian, so that byte order
// equals PostgreSQL's sort order.

// AppendTimeTZ encodes a timetz from the local time in microseconds and the offset in seconds east
// of UTC.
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
