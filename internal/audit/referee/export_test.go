package referee

import "errors"

// Record returns the record that the acknowledgement is about.
func (a Ack) Record() Record { return Record{a.Client, a.Seq} }

// Save writes a copy of the history to a new file.
func (h *History) Save(path string) error {
	to, err := CreateHistory(path)
	if err != nil {
		return err
	}
	err = h.each(func(e event) error { return to.write(e) })
	return errors.Join(err, to.Close())
}
