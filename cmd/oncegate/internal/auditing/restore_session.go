package auditing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/restore"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/export"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/upstream"
)

// restoreSession has what one run of oncegate restore has opened.
type restoreSession struct {
	up       upstream.Config
	registry *identity.Registry   // may be nil
	job      *restore.Job         // it writes nothing until it gets a sender
	printer  export.Conflicts     // if the rule has compare=
	cluster  *upstream.Cluster    // nil until the first sender
	messages *deadletter.Producer // that of job.Send; nil in a run that only reads or decides
	stderr   io.Writer
	closers  []func()
}

// open opens both topics. The caller must close the session, also after an error.
func (s *restoreSession) open(ctx context.Context, f *restoreFlags, stdout, stderr io.Writer) (err error) {
	s.stderr = stderr
	s.up, err = f.connection("restore", stderr)
	if err != nil {
		return err
	}
	s.registry, err = f.registry()
	if err != nil {
		return err
	}
	if s.registry != nil {
		s.closers = append(s.closers, s.registry.Close)
	}
	s.job, err = f.newJob(s.registry)
	if err != nil {
		return err
	}
	s.job.Send, s.job.Progress = sendNothing, f.bar.begin
	s.job.IsFinal = !f.dryRun && !f.dismiss && !f.reopen
	client, err := connect(ctx, s.up)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, client.Close)
	s.job.Letters, err = audit.OpenTopic(ctx, client, f.deadLetter, audit.Selection{})
	if err != nil {
		return err
	}
	s.job.Topic, err = audit.OpenTopic(ctx, client, f.topic, audit.Selection{ToLogEnd: true}) // a killed run may have written there
	var errGone error
	if errors.Is(err, audit.ErrNoTopic) && (f.dismiss || f.conflicts && f.dryRun) { // its conflicts stay open until they are dismissed
		s.job.Topic = &audit.Topic{Name: f.topic, Cleanup: "delete"}
		errGone, err = err, nil
	}
	if err != nil {
		return err
	}
	noteReplicas(stderr, s.job.Topic)
	switch {
	case f.all:
		s.job.By, s.job.Rule, s.job.LastValueCounts = nil, nil, false
		return nil
	case s.job.Topic.Cleanup == "":
		return fmt.Errorf("Kafka does not tell whether %s is compacted, so a message might replace a newer value: give the user DESCRIBE_CONFIGS on the topic", f.topic)
	case f.mode() != "":
		s.job.By, s.job.OnlyConflicts = s.job.Rule, true
		s.printer = export.Conflicts{Out: stdout, Topic: f.topic, Identity: f.rule.ID(), Compare: f.rule.Compared(), Registry: s.registry}
	}
	if err := s.job.SkipEarlyLetters(ctx); err != nil {
		return err
	}
	if err := s.job.ReadDecisions(ctx); err != nil || errGone == nil {
		return err
	}
	if s.job.Open() == 0 {
		return errGone
	}
	fmt.Fprintf(stderr, "oncegate restore: warning: %v\n", errGone)
	return nil
}

func sendNothing([]deadletter.Message) error { return nil }

// sender returns a function that writes to a topic. It fails if Kafka says that the user may not do that.
func (s *restoreSession) sender(ctx context.Context, topic string) (func([]deadletter.Message) error, error) {
	if s.cluster == nil {
		s.cluster = upstream.NewCluster(s.up, upstream.NewDialer(s.up))
		running, stop := context.WithCancel(ctx)
		s.closers = append(s.closers, stop)
		go s.cluster.Run(running) // it learns the other brokers, since the bootstrap broker may fail
	}
	producer, err := deadletter.Kafka{Cluster: s.cluster}.Producer(ctx, topic)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, producer.Close)
	producer.OnThrottle = noteQuota(s.stderr)
	if topic == s.job.Topic.Name {
		s.messages = producer
	}
	return producer.Send, nil
}

// lateSender is like sender, but asks for the right only once there is something to write.
func (s *restoreSession) lateSender(ctx context.Context, topic string) func([]deadletter.Message) error {
	var send func([]deadletter.Message) error
	return func(all []deadletter.Message) (err error) {
		if send == nil {
			send, err = s.sender(ctx, topic)
		}
		if err != nil {
			return err
		}
		return send(all)
	}
}

func (s *restoreSession) close() {
	for _, end := range slices.Backward(s.closers) {
		end()
	}
}
