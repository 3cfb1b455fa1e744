// Package topics identifies the topics of a cluster. A topic that was deleted and created again counts
// as another topic. The package does not depend on sessions.
package topics

import (
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
)

// Table gives every incarnation of a topic a handle. Produce requests name a topic by name up
// to version 12, and by id from version 13 on (KIP-516). Both lead to the same handle once a
// Metadata response has shown that they belong together. A topic that was deleted and created
// again has another id, and so another handle: it must not inherit windows.
//
// All of these topics belong to one cluster. Sessions that are still connected to a previous
// cluster keep its topics.
type Table struct {
	cluster atomic.Pointer[string] // the cluster's id; nil while unknown
	// restored holds digests of cluster ids. They come from the topics without a topic id that the
	// previous process left in its journal. It does not change once clients are served.
	restored []uint64

	mu     sync.RWMutex
	byName map[string]topic
	byID   map[kafkaid.TopicID]topicID
	live   map[uint32]string // the handles in byName and byID, with each topic's name; "" while unknown
	// changes counts how often a handle was taken away from a name or an id.
	// Between two changes a name has one handle, and so has an id. It is read without mu.
	changes atomic.Uint64
	held    int // the memory of all topics, in bytes
	// invented is the memory of the topics that Handle has added since forgetInvented.
	invented int

	readable map[uint32]bool // see NoteReadable; guarded by mu

	logs [16]logShard // see WithLog

	refusesStamps    sync.Map // see RefuseStamps; by handle
	anyRefusesStamps atomic.Bool
}

// Partition is a partition of one incarnation of a topic.
type Partition struct {
	Topic uint32 // the topic's handle
	Index int32
}

type topic struct {
	handle uint32
	id     kafkaid.TopicID // zero while unknown
}

type topicID struct {
	handle uint32
	name   string // "" while unknown
}

// Clients can name topics that don't exist. So the topics that no broker has described are forgotten
// after maxInventedBytes of them. When all topics together take more than maxTableBytes, the table forgets
// them all. The brokers are then asked again.
const (
	maxTableBytes    = 64 << 20
	maxInventedBytes = 4 << 20
	topicBytes       = 128 // a topic's share of the maps, without its name
)

// handles numbers the topics of all clusters, so that no two topics ever share a handle.
var handles atomic.Uint32

// New returns a table without topics.
func New() *Table {
	return &Table{byName: make(map[string]topic), byID: make(map[kafkaid.TopicID]topicID), live: make(map[uint32]string), readable: make(map[uint32]bool)}
}

// BelongTo reports whether these topics belong to the cluster with this id. If their cluster isn't known yet,
// BelongTo records this one. Clusters before Kafka 0.10.1 have no id.
func (t *Table) BelongTo(id string) bool {
	if id != "" && slices.ContainsFunc(t.restored, func(sum uint64) bool { return sum != clusterDigest(id) }) {
		return false
	}
	if id == "" {
		return true
	}
	t.cluster.CompareAndSwap(nil, &id) // only the first id is kept
	return *t.cluster.Load() == id
}

// clusterDigest returns a digest of a cluster's id, 0 if that is unknown.
func clusterDigest(id string) uint64 {
	if id == "" {
		return 0
	}
	h := fnv.New64a()
	h.Write([]byte(id))
	return h.Sum64()
}

// ClusterID returns the id of the cluster, "" while it is unknown.
func (t *Table) ClusterID() string {
	if id := t.cluster.Load(); id != nil {
		return *id
	}
	return ""
}

// Known returns the handle of the topic with this name, or with this id if name is empty. It
// returns 0 if the topic has no handle.
func (t *Table) Known(name []byte, id kafkaid.TopicID) uint32 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.find(name, id)
}

// Handle returns the handle of a topic like Known, and creates one if the topic has none. The caller
// must first have asked Kafka for the topic id of name. Otherwise, batches for this topic would look
// like batches for a later topic of the same name.
func (t *Table) Handle(name []byte, id kafkaid.TopicID) uint32 {
	if h := t.Known(name, id); h != 0 {
		return h
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.find(name, id)
	if h != 0 {
		return h
	}
	if t.invented > maxInventedBytes {
		t.forgetInvented()
	}
	t.invented += topicBytes + len(name)
	if len(name) > 0 {
		text := string(name)
		h = t.newHandle(len(text))
		t.byName[text] = topic{handle: h}
		t.live[h] = text
	} else {
		h = t.newHandle(0)
		t.byID[id] = topicID{handle: h}
	}
	return h
}

// forgetInvented drops the topics of which only a name or only an id is known. The caller holds mu.
func (t *Table) forgetInvented() {
	t.invented = 0
	for name, known := range t.byName {
		if known.id == kafkaid.NoTopicID {
			delete(t.byName, name)
			t.drop(known.handle, len(name))
		}
	}
	for id, known := range t.byID {
		if known.name == "" {
			delete(t.byID, id)
			t.drop(known.handle, 0)
		}
	}
}

// find does the work of Known. The caller holds mu.
func (t *Table) find(name []byte, id kafkaid.TopicID) uint32 {
	if len(name) > 0 {
		return t.byName[string(name)].handle
	}
	return t.byID[id].handle
}

// Version returns a number that changes whenever a handle is taken away.
func (t *Table) Version() uint64 { return t.changes.Load() }

// Learn records that the topic of this name now has this id.
func (t *Table) Learn(name string, id kafkaid.TopicID) {
	if name == "" || id == kafkaid.NoTopicID {
		return
	}
	t.mu.RLock()
	known := t.byName[name].id == id
	t.mu.RUnlock()
	if known {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if was := t.byID[id].name; was != "" && was != name { // topics can't be renamed, but responses may be wrong
		delete(t.byName, was)
		t.changes.Add(1)
	}
	old := t.byName[name]
	h := t.byID[id].handle
	switch {
	case h != 0: // the topic id has a handle already
	case old.handle != 0 && old.id == kafkaid.NoTopicID:
		h = old.handle
	default:
		h = t.newHandle(len(name))
	}
	if old.handle != 0 && old.handle != h {
		t.drop(old.handle, 0)
	}
	if old.id != id {
		delete(t.byID, old.id)
	}
	t.byName[name] = topic{handle: h, id: id}
	t.byID[id] = topicID{handle: h, name: name}
	t.live[h] = name
}

// Missing records that a broker does not know a topic. If the topic's id is known, a new topic
// of the same name will be recognised by its id. Otherwise the name loses its handle, since
// the next topic of this name may be another one.
func (t *Table) Missing(name []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, ok := t.byName[string(name)]
	if len(name) == 0 || !ok || known.id != kafkaid.NoTopicID {
		return
	}
	delete(t.byName, string(name))
	t.drop(known.handle, len(name))
}

// drop takes a handle out of use. The caller holds mu.
func (t *Table) drop(handle uint32, nameLen int) {
	delete(t.live, handle)
	delete(t.readable, handle)
	t.refusesStamps.Delete(handle)
	t.changes.Add(1)
	t.held -= topicBytes + nameLen
}

// RefuseStamps records that a topic refuses batches with a producer id.
func (t *Table) RefuseStamps(handle uint32) {
	t.refusesStamps.Store(handle, true)
	t.anyRefusesStamps.Store(true)
}

// RefusesStamps reports whether RefuseStamps was called for a partition's topic.
func (t *Table) RefusesStamps(part *wire.ProducePartition) bool {
	if !t.anyRefusesStamps.Load() {
		return false
	}
	_, is := t.refusesStamps.Load(t.Known(part.Topic, part.TopicID))
	return is
}

// NoteReadable records whether Oncegate's own user is known to have READ on a topic.
func (t *Table) NoteReadable(handle uint32, isReadable bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.live[handle]; ok {
		t.readable[handle] = isReadable
	}
}

// IsReadable returns what NoteReadable has recorded.
func (t *Table) IsReadable(handle uint32) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.readable[handle]
}

// InUse reports whether some name or id still has this handle.
func (t *Table) InUse(handle uint32) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, ok := t.live[handle]
	return ok
}

// NameOf returns the name of the topic with a handle, or "" if it is gone or not known.
func (t *Table) NameOf(handle uint32) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.live[handle]
}

// Name returns a topic's name, or "" if only its id is known.
func (t *Table) Name(name []byte, id kafkaid.TopicID) string {
	if len(name) > 0 {
		return string(name)
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id].name
}

// ID returns a topic's id, zero if only its name is known.
func (t *Table) ID(name []byte, id kafkaid.TopicID) kafkaid.TopicID {
	if id != kafkaid.NoTopicID {
		return id
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byName[string(name)].id
}

// Describe returns the name and the id of a topic, as far as they are known.
func (t *Table) Describe(name []byte, id kafkaid.TopicID) receipts.Topic {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if len(name) == 0 {
		return receipts.Topic{Name: t.byID[id].name, ID: id}
	}
	known, ok := t.byName[string(name)]
	topic := receipts.Topic{Name: t.live[known.handle], ID: known.id}
	if !ok {
		topic.Name = string(name)
	}
	if topic.ID == kafkaid.NoTopicID {
		topic.Cluster = clusterDigest(t.ClusterID())
	}
	return topic
}

// Restore returns the handle of a topic that the previous process has described in its journal.
func (t *Table) Restore(topic receipts.Topic) uint32 {
	if topic.Cluster != 0 && !slices.Contains(t.restored, topic.Cluster) {
		t.restored = append(t.restored, topic.Cluster)
	}
	t.Learn(topic.Name, topic.ID)
	return t.Handle([]byte(topic.Name), topic.ID)
}

// newHandle returns a new handle, and counts the topic's memory. The caller holds mu.
func (t *Table) newHandle(nameLen int) uint32 {
	t.held += topicBytes + nameLen
	if t.held > maxTableBytes {
		clear(t.byName)
		clear(t.byID)
		clear(t.live)
		clear(t.readable)
		t.held = topicBytes + nameLen
		t.changes.Add(1)
	}
	h := handles.Add(1)
	t.live[h] = ""
	return h
}

// Cursor holds the handle of one topic in a request, so that it is looked up only once
// for partitions that follow each other.
type Cursor struct {
	known  bool
	topic  int // its index in the request
	handle uint32
}

// Of returns the handle of a partition's topic.
func (h *Cursor) Of(t *Table, part *wire.ProducePartition) uint32 {
	if !h.known || h.topic != part.TopicIndex {
		*h = Cursor{known: true, topic: part.TopicIndex, handle: t.Handle(part.Topic, part.TopicID)}
	}
	return h.handle
}
