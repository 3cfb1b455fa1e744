package step

import (
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/report/notices"
)

// NoticeAcks0Loss reports that a batch with acks=0 was not stored.
func (c *Client) NoticeAcks0Loss(topic string) {
	c.NoticeOnce(notices.Notice{Kind: notice.Acks0Lost, Topic: topic})
}
