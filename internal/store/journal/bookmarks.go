package journal

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Bookmarks says how far a topic's ids were read into the memory. They are saved after these ids, in a file beside them. Without
// that file, ids are only read again, or those of other writers are missed. So it has no version, and earlier releases ignore it.
type Bookmarks struct {
	Offsets []int64 `json:"offsets"` // by partition
	// WholeSince is the ids.Share.Whole of the topic's rule. A loss of ids changes that, and so makes the offsets void.
	WholeSince int64 `json:"whole_since"`
	AwaitsLost bool  `json:"awaits_lost"`  // writes wait for the rest
	Window     int64 `json:"window"`       // of the rule; the offsets also hold for a shorter one
	LacksUntil int64 `json:"lacks_until"`  // ids that were stored up to then could not be read
	WentBackAt int64 `json:"went_back_at"` // when a loss of records was noticed, whose ids are still known
}

const bookmarksFile = "bookmarks.json"

// LoadBookmarks returns what SaveBookmarks has last got. That is nil if it was never called, and empty if the file is damaged.
func LoadBookmarks(dir string) map[string]Bookmarks {
	all := make(map[string]Bookmarks)
	text, err := os.ReadFile(filepath.Join(dir, bookmarksFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || json.Unmarshal(text, &all) != nil {
		return map[string]Bookmarks{}
	}
	return all
}

// SaveBookmarks replaces the bookmarks in the directory of the ids.
func SaveBookmarks(dir string, all map[string]Bookmarks) error {
	name := filepath.Join(dir, bookmarksFile)
	text, err := json.Marshal(all)
	if err == nil {
		err = os.WriteFile(name+".new", text, 0o600)
	}
	if err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}
