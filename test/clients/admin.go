package clients

import "context"

// StartAdmin does what a framework does at its start, with the library's admin client and its default settings:
//
//	admin BOOTSTRAP TOPIC
//
// The program lists the topics, describes the cluster, and reads the settings of TOPIC. It prints three lines, which
// StartAdmin returns: "listed true" if TOPIC is among the topics, "brokers COUNT", and "policy VALUE" with its cleanup.policy.
func (l Library) StartAdmin(ctx context.Context, bootstrap, topic string) (lines []string, err error) {
	p, err := l.program(ctx, "admin", bootstrap, topic)
	if err != nil {
		return nil, err
	}
	if err := p.start(func(line string) { lines = append(lines, line) }); err != nil {
		return nil, err
	}
	err = p.wait()
	return lines, err
}
