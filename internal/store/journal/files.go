package journal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Ids are noted in numbered files. Each is a sequence of items, as goleveldb's package journal
// writes them. An item begins with its kind; the first one of a file is a kindHeader.
const (
	suffix     = ".journal"
	kindHeader = 'H'
)

func fileName(dir string, number int) string {
	return filepath.Join(dir, fmt.Sprintf("%08d%s", number, suffix))
}

// fileNumbers returns the numbers of a directory's files, in their order.
func fileNumbers(dir string) (numbers []int, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), suffix)
		if n, err := strconv.Atoi(name); ok && err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

// counter counts what is written.
type counter struct {
	w io.Writer
	n *int64
}

func (c counter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	*c.n += int64(n)
	return n, err
}

var errShort = errors.New("an item ends too early")
