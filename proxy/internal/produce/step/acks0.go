package step

import "github.com/oncegate/oncegate/proxy/internal/report/notices"

// NoticeAcks0Loss reports that a batch with acks=0 was not stored.
func (c *Client) NoticeAcks0Loss(topic string) {
	c.NoticeOnce(notices.Notice{
		What:   "messages with acks=0 were not stored, and their client is not told",
		Remedy: "set acks=all in the client to get the errors; oncegate_errors_total has their codes",
		Topic:  topic,
	})
}
