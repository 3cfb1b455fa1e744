package compat

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"flag"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/fstest"

	goredis "github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A fixture is testdata/REVISION/STORY.zip. It holds
//
//	state/      the STATE_DIR
//	log/TOPIC   the topic's batches, as the broker has stored them
//	redis.json  names and values in the shared store, in hex

var write = flag.String("write", "", "let this release write the fixtures that it has none of yet")

// forEver keeps fixtures from ageing: what they hold counts for a hundred years.
var forEver = []string{"IN_DOUBT_TTL=876000h", "IDEMPOTENCY_WINDOW=876000h", "UPSTREAM_GIVE_UP=876000h"}

// withoutFilling holds unless a story says otherwise. What is read from a topic would hide what a fixture fails to bring.
var withoutFilling = []string{"IDEMPOTENCY_REBUILD=off"}

func TestStored(t *testing.T) {
	for _, st := range stories {
		for _, revision := range st.releases {
			t.Run(revision+"/"+st.name, func(t *testing.T) {
				t.Parallel()
				path := filepath.Join("testdata", revision, st.name+".zip")
				if _, err := os.Stat(path); err != nil && *write == revision {
					st.record(t, original(t, revision), path)
				}
				st.verify(t, current(t), path)
			})
		}
	}
}

// The newest release reads what this tree has stored.
func TestTheWayBack(t *testing.T) {
	for _, st := range stories {
		if !slices.Contains(st.releases, newest) {
			continue
		}
		t.Run(st.name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "stored.zip")
			st.record(t, current(t), path)
			st.verify(t, released(t), path)
		})
	}
}

// verify checks that an Oncegate knows all that is in a fixture.
func (st *story) verify(t *testing.T, reader tree, path string) {
	s := st.replay(t, reader, path, true)
	for name, want := range st.gauges {
		if got := s.Metric(t, name); got != want {
			t.Errorf("%s is %d, want %d", name, got, want)
		}
	}
	s.recognisesAll(t, st.retries)
	st.check(t, s)
	if len(st.retries) == 0 {
		return
	}
	filled := st.replay(t, reader, path, true, "IDEMPOTENCY_REBUILD=")
	filled.recognisesAll(t, st.retries)
	control := st.replay(t, reader, path, false)
	for _, r := range st.retries {
		if control.recognises(t, r) {
			t.Errorf("control: recognised without what was stored: %+v", r)
		}
	}
}

// stage is an Oncegate, with all that is around it.
type stage struct {
	*gate.Gate
	of    tree
	kafka *cluster
	dir   string          // STATE_DIR
	store *goredis.Client // nil for none
	files fs.FS           // the fixture that is replayed
	trap  atomic.Pointer[trap]
}

func (st *story) prepare(t *testing.T) (s *stage, env []string) {
	s = &stage{kafka: newKafka(t), dir: t.TempDir()}
	env = slices.Concat(st.env, forEver, []string{"STATE_DIR=" + s.dir, "LOG_FORMAT=json", "MEMORY_BUDGET_BYTES=1MiB", "MAX_FRAME_BYTES=64KiB"})
	if st.redis {
		addr := redis.Start(t).Addr
		s.store = goredis.NewClient(&goredis.Options{Addr: addr, ReadTimeout: patience})
		t.Cleanup(func() { s.store.Close() })
		env = append(env, "IDEMPOTENCY_STORE=redis://"+addr)
	}
	return s, env
}

// record lets a release write a fixture.
func (st *story) record(t *testing.T, release tree, path string) {
	s, env := st.prepare(t)
	env = slices.Concat(withoutFilling, env)
	between, err := faults.Listen("127.0.0.1:0", s.kafka.addr, &faults.Plan{Watch: s.watch})
	must(t, err)
	t.Cleanup(between.Close)
	between.Advertise = true
	s.of, s.Gate = release, gate.Start(t, release.binary, []string{between.Addr()}, "127.0.0.1", env...)
	st.write(t, s)
	if s.Process != nil {
		s.Kill()
		s.Process = nil
	}

	files := make(fstest.MapFS)
	state := os.DirFS(s.dir)
	must(t, fs.WalkDir(state, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files["state/"+name] = &fstest.MapFile{Data: read(t, s.dir, name), Mode: 0o600}
		}
		return err
	}))
	for _, topic := range topics {
		if s.kafka.end(topic) > 0 {
			files["log/"+topic] = &fstest.MapFile{Data: s.kafka.fetch(t, topic), Mode: 0o600}
		}
	}
	if s.store != nil {
		values := make(map[string]string)
		for _, name := range s.store.Keys(t.Context(), "*").Val() {
			values[hex.EncodeToString([]byte(name))] = hex.EncodeToString([]byte(s.store.Get(t.Context(), name).Val()))
		}
		text, err := json.MarshalIndent(values, "", "  ")
		must(t, err)
		files["redis.json"] = &fstest.MapFile{Data: text, Mode: 0o600}
	}
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	must(t, w.AddFS(files))
	must(t, w.Close())
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, packed.Bytes(), 0o644))
}

// replay starts an Oncegate with a fixture. Unless whole is set, it gets only the records
// in the topics: no STATE_DIR, no values in the store, and no marks.
func (st *story) replay(t *testing.T, reader tree, path string, whole bool, more ...string) *stage {
	s, env := st.prepare(t)
	env = slices.Concat(withoutFilling, env, more)
	packed := read(t, path)
	var err error
	s.files, err = zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	must(t, err)
	for _, topic := range topics {
		log, _ := fs.ReadFile(s.files, "log/"+topic) // an empty topic has no file
		s.kafka.restore(t, topic, log, whole)
	}
	if whole {
		state, err := fs.Sub(s.files, "state")
		must(t, err)
		must(t, os.CopyFS(s.dir, state))
		asIfThisBoot(t, filepath.Join(s.dir, "inflight"))
	}
	if whole && st.redis {
		for name, value := range s.storedValues(t) {
			must(t, s.store.Set(t.Context(), name, value, 0).Err())
		}
	}
	s.of, s.Gate = reader, s.kafka.gate(t, reader, env...)
	return s
}

// storedValues returns the fixture's entries for the shared store.
func (s *stage) storedValues(t *testing.T) map[string]string {
	text, err := fs.ReadFile(s.files, "redis.json")
	must(t, err)
	var inHex map[string]string
	must(t, json.Unmarshal(text, &inHex))
	values := make(map[string]string)
	for name, value := range inHex {
		values[unhex(t, name)] = unhex(t, value)
	}
	return values
}

func unhex(t *testing.T, text string) string {
	b, err := hex.DecodeString(text)
	must(t, err)
	return string(b)
}

// asIfThisBoot makes a file of version 5 say that it was written since this machine's last start.
// Otherwise it gives no receipts. These four bytes are all that is changed in a fixture.
func asIfThisBoot(t *testing.T, name string) {
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) {
		return
	}
	must(t, err)
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || binary.NativeEndian.Uint64(b[8:]) > 1<<32 {
		t.Skip("the fixture is for Linux on a little-endian machine")
	}
	binary.NativeEndian.PutUint32(b[40:], crc32.Checksum(bytes.TrimSpace(id), crc32.MakeTable(crc32.Castagnoli)))
	must(t, os.WriteFile(name, b, 0o600))
}

// fetch returns the batches of a topic.
func (k *cluster) fetch(t *testing.T, topic string) []byte {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.PartitionMaxBytes = 11, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	r, err := dial(t, k.addr).Ask(req)
	must(t, err)
	return r.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches
}

// restore writes what fetch has returned into an empty topic. Unless withProducers is set, the
// batches lose their producer ids and marks.
func (k *cluster) restore(t *testing.T, topic string, log []byte, withProducers bool) {
	for len(log) > 0 {
		var b kmsg.RecordBatch
		must(t, b.ReadFrom(log))
		log = log[12+b.Length:]
		offset := b.FirstOffset
		b.FirstOffset, b.PartitionLeaderEpoch = 0, -1
		if !withProducers {
			b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1
		}
		r, err := dial(t, k.addr).Ask(produce(topic, batches.Encode(b, int(b.NumRecords), b.Records)))
		must(t, err)
		if p := r.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != offset {
			t.Fatalf("restoring offset %d of %s: %+v", offset, topic, p)
		}
	}
}

// This tree is killed while a joined batch is stored, but unanswered. The release must not refuse the retries of its later parts.
func TestTheWayBackWithAJoinedBatch(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "stored.zip")
	part := func(value string) message { return message{topic: unanswered.topic, value: value} }
	st := story{write: func(t *testing.T, s *stage) {
		c := dial(t, s.Bootstrap())
		first := s.setTrap(t, faults.Asked)
		for _, value := range []string{"a", "b", "c"} {
			_, err := c.Send(produce(unanswered.topic, part(value).batch()))
			must(t, err)
		}
		<-first.sprung
		await(t, "all have arrived", func() bool { return s.Metric(t, "oncegate_in_flight_requests") == 3 })
		answer := s.setTrap(t, faults.Answered)
		first.free()
		<-answer.sprung
		joined := s.setTrap(t, faults.Answered)
		answer.free()
		<-joined.sprung
	}}
	st.record(t, current(t), path)
	s := st.replay(t, released(t), path, true)
	if code, _ := try(t, s.Bootstrap(), part("c")); code != 0 {
		t.Errorf("the retry gets the error %d", code)
	}
}
