package identity

import (
	"bytes"
	"math/big"
	"strconv"
)

// For a Meaning, each number has one form: 12.5, 12.50 and 1.25e1 give the same bytes. No number is rounded, and a string is never
// a number.

// AppendExact appends a valid JSON number as its sign, its digits without zeros at either end, and a power of ten.
func AppendExact(to, number []byte) []byte {
	mantissa, power := number, int64(0)
	if e := bytes.IndexAny(number, "eE"); e >= 0 {
		var err error
		mantissa = number[:e]
		power, err = strconv.ParseInt(string(number[e+1:]), 10, 62) // with room for the sums below
		if err != nil {
			return append(to, number...) // it equals only itself
		}
	}
	mantissa, isNegative := bytes.CutPrefix(mantissa, []byte("-"))
	whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
	var room [32]byte
	digits := append(append(room[:0], whole...), fraction...)
	digits = bytes.TrimLeft(digits, "0")
	significant := bytes.TrimRight(digits, "0")
	if len(significant) == 0 {
		return append(to, '0')
	}
	if isNegative {
		to = append(to, '-')
	}
	power += int64(len(digits) - len(significant) - len(fraction))
	to = append(to, significant...)
	return strconv.AppendInt(append(to, 'e'), power, 10)
}

// maxExactDecimal is the size of the largest Avro decimal that is read by its value, in bytes. The time to find its digits
// grows faster than its size.
const maxExactDecimal = 512

// appendExactDecimal appends an Avro decimal, whose bytes are a two's complement, in a form that does not depend on its
// scale.
func appendExactDecimal(to, unscaled []byte, scale int64) []byte {
	number := append(fromTwosComplement(unscaled).Append(nil, 10), 'e')
	number = strconv.AppendInt(number, -scale, 10)
	to = AppendExact(append(to, tagNumber), number)
	return append(to, tagEnd)
}

func fromTwosComplement(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}
