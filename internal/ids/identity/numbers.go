package identity

import (
	"bytes"
	"context"
	"math/big"
	"strconv"
)

// ReadByValue reads the parts that a rule names with compare=, with each number in one form: 12.5, 12.50 and 1.25e1 give
// the same bytes. No number is rounded, and a string is never a number. It is for the tools. The proxy compares numbers as
// they are written, since its digests are stored.
func (r *Reader) ReadByValue(ctx context.Context, compare *Identity, rec *Record) (Compared, error) {
	r.byValue = true
	got, err := r.ReadWith(ctx, nil, compare, rec)
	r.byValue = false
	return got.Compared, err
}

// appendExact appends a valid JSON number as its sign, its digits without zeros at either end, and a power of ten.
func appendExact(to, number []byte) []byte {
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
	to = appendExact(append(to, tagNumber), number)
	return append(to, tagEnd)
}

func fromTwosComplement(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}
