package kafkalog

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// settingsVersion is the version of DescribeConfigs. Kafka 4 accepts no older one.
const settingsVersion = 1

// DescribeConfigsRequest returns a request for some settings of topics.
func DescribeConfigsRequest(topics []string, names ...string) *kmsg.DescribeConfigsRequest {
	const aTopic = 2
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = settingsVersion
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: aTopic, ResourceName: topic, ConfigNames: names})
	}
	return req
}

// Setting returns one of the topic's settings. known is false if the broker does not say.
func (r *Reader) Setting(ctx context.Context, name string) (value string, known bool, err error) {
	resp, err := r.Ask(ctx, DescribeConfigsRequest([]string{r.Topic}, name))
	if err != nil {
		return "", false, err
	}
	for _, resource := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		if err := sarama.KError(resource.ErrorCode); resource.ErrorCode != 0 && !IsFinal(err) {
			return "", false, fmt.Errorf("can't get the settings of %s: %w", r.Topic, err)
		}
		for _, one := range resource.Configs {
			if one.Name == name && one.Value != nil {
				return *one.Value, true, nil
			}
		}
	}
	return "", false, nil
}
