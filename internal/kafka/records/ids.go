package records

import (
	"context"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"hash"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
)

// Identity says what makes the records of a topic unique.
type Identity struct {
	By               By
	Header           string             // for ByHeader: its exact name
	Parts            string             // for ByParts: the canonical text
	Compare          string             // the parts that the stored digest covers, in their canonical text; "" for record key and value
	RejectsConflicts bool               // conflicts are refused; see ids.Record.LongSum
	Registry         *identity.Registry // for parts that read Avro
	Topic            string             // its name tells the registry where to look for a schema
	// OnCompacted applies the identity on a compacted topic too, whatever its parts are.
	OnCompacted bool
	KeepsUnset  bool // see identity.Reader
	// Deliveries are further headers that mark a new delivery. Such headers are part of the id.
	Deliveries match.Deliveries
	// Scope identifies the topic. It must change when the topic is created again.
	Scope string
	// Sequences gives an id to records that have none, if their client has a producer id. That id is made
	// from the producer id and the sequence.
	Sequences bool
	Partition int32 // for Sequences: each partition has separate sequence numbers
	// Shared is set if other Oncegates share the ids. Then no Oncegate knows all ids of a slot, and the log
	// does not show which of several equal records it holds. So Sequences recognises such records only in a
	// batch with the same first and last sequence, as a broker does.
	Shared bool
	// Comparison has the last word on what is a repeat. It changes no digest.
	Comparison identity.Comparison
}

// By says which part of a record is its id.
type By uint8

const (
	ByHeader  By = iota // a header with a value that is neither empty nor unset
	ByKey               // record key and value, if the record key is not empty
	ByContent           // record key and value
	ByParts             // any other identity
	ByNothing           // no record has an id
)

// Identified is what ReadIDs finds in a batch.
type Identified struct {
	Records  []ids.Record
	Declared int       // how many have an id
	Lacking  []Lacking // the others, in their order
	// Compared are the parts of Identity.Compare that at least one record has.
	Compared identity.PartSet
}

// Lacking is a record without an id.
type Lacking struct {
	Record    int // index in the batch
	Tombstone bool
	identity.Lack
}

// IDs is like ReadIDs, for an identity that needs no registry. It returns the ids of the batch's
// records, and how many records have an id under the identity.
func (b *Batch) IDs(id *Identity) (all []ids.Record, declared int) {
	got, err := b.ReadIDs(context.Background(), id)
	if err != nil {
		panic(err)
	}
	return got.Records, got.Declared
}

// ReadIDs returns the ids of the batch's records. An error is temporary: the registry did not answer.
// After an error, b may only be released, unless ctx had ended before.
func (b *Batch) ReadIDs(ctx context.Context, id *Identity) (Identified, error) {
	src, err := newSource(id)
	if err != nil {
		return Identified{}, err
	}
	defer src.release()
	d, hasContent := id.digester(src.parts), id.HasContent()
	all := make([]ids.Record, len(b.records))
	var lacking []Lacking
	var withoutID []int
	var compared identity.PartSet
	headers := headerScan{id: id}
	for i := 0; i < len(b.records); i++ {
		r := &b.records[i]
		headers.read(r)
		what, found, err := src.read(b, r, &headers)
		if err != nil {
			headers = headerScan{id: id, counters: headers.counters} // it refers to the records
			d.parts = nil
			if err := src.awaitSchema(ctx, b, err); err != nil {
				return Identified{}, err
			}
			i-- // read the record again
			continue
		}
		if found {
			all[i].ID = d.id(r, headers.deliveries, what, !hasContent && r.tombstone)
			all[i].Fingerprint = all[i].ID[0]
			if !hasContent && r.headers >= 0 {
				all[i].Sum, all[i].LongSum = src.digestContent(src.hashContent(r))
				compared |= src.compared.Found
			}
			continue
		}
		lacking = append(lacking, Lacking{i, r.tombstone, src.lack})
		all[i].Fingerprint = d.sum(ofContent, r.content)[0]
		if id.Sequences && b.header.ProducerID >= 0 {
			withoutID = append(withoutID, i)
		}
	}
	b.noCounters = !headers.counters
	equal := make(map[uint64]int)
	if id.Shared {
		for _, i := range withoutID {
			equal[all[i].Fingerprint]++
		}
	}
	for _, i := range withoutID {
		var stamp [8 + 2 + 4 + 4 + 4 + 4]byte
		binary.BigEndian.PutUint64(stamp[:], uint64(b.header.ProducerID))
		binary.BigEndian.PutUint16(stamp[8:], uint16(b.header.ProducerEpoch))
		binary.BigEndian.PutUint32(stamp[10:], uint32(sequence.Add(b.header.BaseSequence, int32(i))))
		binary.BigEndian.PutUint32(stamp[14:], uint32(id.Partition))
		if equal[all[i].Fingerprint] > 1 {
			binary.BigEndian.PutUint32(stamp[18:], uint32(b.header.BaseSequence))
			binary.BigEndian.PutUint32(stamp[22:], uint32(len(all)))
		}
		all[i].ID = d.sum(ofSequence, stamp[:], b.records[i].content)
	}
	return Identified{all, len(all) - len(lacking), lacking, compared}, nil
}

// digester returns the digester for a topic's ids. parts is nil unless By is ByParts.
func (id *Identity) digester(parts *identity.Identity) digester {
	name := id.Header
	if parts != nil {
		name = parts.String()
	}
	return newDigester(append(binary.AppendUvarint([]byte{byte(id.By)}, uint64(len(name))), name+id.Scope...))
}

// RecordOf returns the digest of an id as identity.Reader.Read gives it, for a record that is no tombstone and no new delivery.
func (id *Identity) RecordOf(what []byte) ids.Record {
	if id.By == ByHeader { // its digest is without the length
		what = what[len(identity.AppendPart(nil, nil)):]
	}
	d := id.digester(id.parsed())
	digest := d.sum(ofIdentity, what)
	return ids.Record{ID: digest, Fingerprint: digest[0]}
}

// Values returns two digests for each record: Key is a digest of its record key, and Sum covers its value.
// They are good enough for counting, but not for skipping a record. scope is as in Identity.
func (b *Batch) Values(scope string) []ids.Record {
	all, topic := make([]ids.Record, len(b.records)), xxhash.Sum64String(scope)
	for i := range b.records {
		r := &b.records[i]
		if both, ok := r.keyAndValue(ByKey); ok {
			all[i] = ids.Record{ID: ids.ID{xxhash.Sum64(r.key()) ^ topic, topic}, Sum: uint16(xxhash.Sum64(both))}
		}
	}
	return all
}

// keyAndValue returns the bytes that make a record unique by its record key or content. ok is false if it
// has none.
func (r *record) keyAndValue(by By) (what []byte, ok bool) {
	if r.headers < 0 || by == ByKey && len(r.key()) == 0 {
		return nil, false
	}
	return r.content[:r.headers], true // with their lengths, so that they can't be confused
}

// digester makes digests for one topic. It uses SHA-256, so that nobody can craft a record with the digest
// of somebody else's. The later of the two would be skipped.
//
// A digest covers the topic id, so that several clusters can share a store. Digests are stored, so the bytes that go into
// one must never change.
type digester struct {
	scope [sha256.Size]byte
	hash  openHash
	buf   []byte
	parts []byte
}

// openHash is a hash whose internal state can be read.
type openHash interface {
	hash.Hash
	encoding.BinaryAppender
}

func newDigester(scope []byte) digester {
	return digester{scope: sha256.Sum256(scope), hash: sha256.New().(openHash), buf: make([]byte, 0, 2*sha256.BlockSize)}
}

// kind is a prefix that gives different kinds of input different digests.
type kind byte

const (
	ofIdentity kind = iota
	ofSequence
	ofContent
	ofDelivery
	ofTombstone
)

// id returns the digest of a record's id. what holds the bytes of the id, and deliveries the headers of a new
// delivery. A tombstone and a new delivery have the id of an earlier record, but they are not repeats. So
// they get other digests. tombstone is false if what includes the value, since the digest then differs anyway.
func (d *digester) id(r *record, deliveries []header, what []byte, tombstone bool) ids.ID {
	d.parts = d.parts[:0]
	of := ofDelivery
	switch {
	case tombstone:
		of, d.parts = ofTombstone, appendField(d.parts, r.key()) // each record key needs a separate digest
	case len(deliveries) == 0:
		return d.sum(ofIdentity, what)
	}
	d.parts = appendField(d.parts, what)
	for _, h := range deliveries {
		d.parts = appendField(appendField(d.parts, h.name), h.value)
	}
	return d.sum(of, d.parts)
}

// appendField appends a field with its length, so that different lists never give the same bytes.
func appendField(to, field []byte) []byte {
	return append(binary.AppendUvarint(to, uint64(len(field))), field...)
}

func (d *digester) sum(of kind, parts ...[]byte) ids.ID {
	d.buf = append(append(d.buf[:0], d.scope[:]...), byte(of))
	for i, p := range parts {
		if len(p) > maxCopied {
			return d.sumInPlace(parts[i:])
		}
		d.buf = append(d.buf, p...)
	}
	// sha256.Sum256 spends a third of its time on copies for the padding. So the padding is added here
	// (FIPS 180-4, 5.1.1). The digest is then the hash's marshalled state, after a tag of four bytes.
	var zeros [sha256.BlockSize]byte
	size := len(d.buf)
	d.buf = append(append(d.buf, 0x80), zeros[:(sha256.BlockSize-9-size)&(sha256.BlockSize-1)]...)
	d.buf = binary.BigEndian.AppendUint64(d.buf, 8*uint64(size))
	d.hash.Reset()
	d.hash.Write(d.buf)
	d.buf, _ = d.hash.AppendBinary(d.buf[:0]) // it never fails
	return ids.ID{binary.BigEndian.Uint64(d.buf[4:]), binary.BigEndian.Uint64(d.buf[12:])}
}

// maxCopied is the size of the largest input that sum copies, in bytes.
const maxCopied = 16 << 10

// sumInPlace returns the digest of d.buf and of the parts that follow it.
func (d *digester) sumInPlace(parts [][]byte) ids.ID {
	d.hash.Reset()
	d.hash.Write(d.buf)
	for _, p := range parts {
		d.hash.Write(p)
	}
	d.buf = d.hash.Sum(d.buf[:0])
	return ids.ID{binary.BigEndian.Uint64(d.buf), binary.BigEndian.Uint64(d.buf[8:])}
}
