package kafkalog

import "context"

// RunAt calls f with a connection to the broker at addr, for a caller that has used Brokers.LookUp. f chooses the reader's
// partition.
func RunAt(ctx context.Context, lc *LeaderClient, brokers Brokers, topic, addr string, f func(*Reader) error) error {
	return leaderRoute{client: lc, topic: topic}.runAt(ctx, brokers, addr, f)
}
