package dedup_test

import (
	"fmt"

	"github.com/oncegate/oncegate/dedup"
)

// A producer sends a batch, misses the acknowledgement, and sends the batch again.
func Example() {
	const now = 0 // in seconds, on any clock
	table := dedup.NewTable(dedup.Options{})
	batch := &dedup.Batch{
		Topic: 1, Partition: 0, ProducerID: 7,
		First:  0, // three records, with the sequence numbers 0 to 2
		Last:   2,
		CRC:    0x5eed,
		Link:   1, // the client's connection
		Leader: 1, // change it whenever the partition's leader changes
	}

	if table.Submit(batch, now).Kind == dedup.Forward {
		fmt.Println("forward the batch")
		table.Stored(batch, 42, now, nil) // the broker has stored it at offset 42
	}

	batch.Link = 2 // the retry comes on a new connection
	if verdict := table.Submit(batch, now); verdict.Kind == dedup.Duplicate {
		fmt.Println("acknowledge the retry with offset", verdict.Offset)
	}

	// Output:
	// forward the batch
	// acknowledge the retry with offset 42
}
