package wire

import "hash/crc32"

// A CRC is linear. If two messages of the same length differ in a few bytes, the
// difference of their CRCs depends only on these bytes and their position. So a few bytes
// of a large batch can be changed without reading the rest.

// sumOfChange returns how a CRC-32C changes when change is added (xor) to a message. zeros
// is the number of message bytes after the changed ones.
func sumOfChange(change []byte, zeros int) uint32 {
	// Update inverts the sum before and after. Here both are undone.
	sum := ^crc32.Update(^uint32(0), castagnoli, change)
	for digit := 0; zeros > 0; digit++ {
		if d := zeros & 15; d != 0 {
			sum = multiply(byZeros[digit][d], sum)
		}
		zeros >>= 4
	}
	return sum
}

// byZeros[i][d] is the factor for n = d·16^i zero bytes: x^(8n) modulo the CRC's
// polynomial. Eight digits are enough for 4 GiB.
var byZeros = func() (table [8][16]uint32) {
	const one, byteOfZeros = 1 << 31, 1 << (31 - 8) // polynomials are kept with x^0 in the highest bit
	step := uint32(byteOfZeros)
	for i := range table {
		table[i][0] = one
		for d := 1; d < 16; d++ {
			table[i][d] = multiply(table[i][d-1], step)
		}
		step = multiply(table[i][15], step)
	}
	return table
}()

// multiply multiplies two polynomials modulo the CRC's polynomial.
func multiply(a, b uint32) uint32 {
	// Ordinary multiplication does it if only every fourth bit is set: then the carries stay in the
	// gaps, and can be removed.
	const m0, m1, m2, m3 = 0x1111111111111111, 0x2222222222222222, 0x4444444444444444, 0x8888888888888888
	x, y := uint64(a), uint64(b)
	x0, x1, x2, x3 := x&m0, x&m1, x&m2, x&m3
	y0, y1, y2, y3 := y&m0, y&m1, y&m2, y&m3
	product := (x0*y0^x1*y3^x2*y2^x3*y1)&m0 |
		(x0*y1^x1*y0^x2*y3^x3*y2)&m1 |
		(x0*y2^x1*y1^x2*y0^x3*y3)&m2 |
		(x0*y3^x1*y2^x2*y1^x3*y0)&m3
	product <<= 1
	for range 4 { // the lower half has the powers from x^32 on
		product = product>>8 ^ uint64(castagnoli[byte(product)])
	}
	return uint32(product)
}
