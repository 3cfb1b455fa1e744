package identity

import (
	"encoding/binary"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file is the reverse of show.go. People type a value without its type, so 17 may be a number or a string.

// Encodings returns what Reader.Read may give for a part of this kind that is shown as text. An event has two such values.
func Encodings(kind Kind, text string) (all [][]byte) {
	switch kind {
	case KindHeader, KindRecordKey:
		return [][]byte{[]byte(text)}
	case KindTimestamp:
		if at, err := time.Parse(time.RFC3339, text); err == nil {
			all = append(all, binary.BigEndian.AppendUint64(nil, uint64(at.UnixMilli())))
		}
		return all
	case KindJSON, KindCloudEvents:
		return jsonEncodings(text)
	case KindAvro:
		return avroEncodings(text)
	case KindProtobuf:
		return protobufEncodings(text)
	}
	return nil
}

// AppendPart appends one part of an id, as Reader.Read does.
func AppendPart(id, part []byte) []byte {
	return append(binary.BigEndian.AppendUint32(id, uint32(len(part))), part...)
}

func jsonEncodings(text string) [][]byte {
	all := [][]byte{AppendPart([]byte{tagText}, appendText(nil, []byte(text)))}
	var r Reader
	if value := []byte(text); json.Valid(value) && r.jsonValue(value, skipSpace(value, 0), 0) > 0 {
		all = append(all, r.out)
	}
	return all
}

func avroEncodings(text string) [][]byte {
	all := [][]byte{appendSized(nil, tagText, text)}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		for _, unit := range [][]byte{nil, {tagUnit, 'm'}, {tagUnit, 'n'}} {
			all = append(all, binary.AppendVarint(append(unit, tagInteger), n))
		}
	} else if f, err := strconv.ParseFloat(text, 64); err == nil {
		all = append(all, appendFloat(nil, f), appendFloat(nil, float64(float32(f))))
	}
	whole, places, _ := strings.Cut(text, ".")
	if n, isNumber := new(big.Int).SetString(whole+places, 10); isNumber {
		all = append(all, binary.AppendVarint(appendSized(nil, tagDecimal, toTwosComplement(n)), int64(len(places))))
	}
	return all
}

// toTwosComplement uses as few bytes as it can.
func toTwosComplement(n *big.Int) []byte {
	magnitude := n
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	b := magnitude.FillBytes(make([]byte, magnitude.BitLen()/8+1))
	for i := 0; i < len(b) && n.Sign() < 0; i++ {
		b[i] = ^b[i]
	}
	return b
}

func protobufEncodings(text string) [][]byte {
	all := [][]byte{appendSized(nil, byte(protowire.BytesType), text)}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return all
	}
	all = append(all,
		binary.AppendUvarint([]byte{byte(protowire.VarintType)}, uint64(n)),
		binary.AppendUvarint([]byte{byte(protowire.Fixed64Type)}, uint64(n)),
	)
	if n == int64(int32(n)) {
		all = append(all, binary.AppendUvarint([]byte{byte(protowire.Fixed32Type)}, uint64(uint32(n))))
	}
	return all
}
