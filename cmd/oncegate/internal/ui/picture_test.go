package ui

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/chromedp/chromedp"
)

// maxBytes limits the size of a picture.
const maxBytes = 200 << 10

// picture saves a picture of the page.
func (b *tab) picture(scheme, name string) {
	b.t.Helper()
	b.scheme(scheme)
	b.do(chromedp.EmulateViewport(1280, 1120, chromedp.EmulateScale(2)))
	text, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	full, err := png.Decode(bytes.NewReader(text))
	if err != nil {
		b.t.Fatal(err)
	}
	var small bytes.Buffer
	encoder := png.Encoder{CompressionLevel: png.BestCompression}
	if err := encoder.Encode(&small, fewColours(full.(*image.RGBA))); err != nil {
		b.t.Fatal(err)
	}
	if small.Len() > maxBytes {
		b.t.Errorf("%s takes %d bytes, more than %d", name, small.Len(), maxBytes)
	}
	if err := os.WriteFile(filepath.Join(*images, name), small.Bytes(), 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// checkLooks checks that the page fits and can be read, from a phone to a desktop. It saves pictures among the
// test's artifacts, which go test -artifacts keeps.
func (b *tab) checkLooks(name string) {
	b.t.Helper()
	for _, scheme := range []string{"dark", "light"} {
		b.scheme(scheme)
		for _, width := range []int64{360, 800, 1280} {
			b.do(chromedp.EmulateViewport(width, 2000))
			if wide := eval[int64](b, `document.documentElement.scrollWidth`); wide > width {
				b.t.Errorf("%s, %s: the page is %d wide where there is room for %d", name, scheme, wide, width)
			}
			if pale := eval[[]string](b, contrast); len(pale) > 0 {
				b.t.Errorf("%s, %s, %d wide: these are hard to read: %q", name, scheme, width, pale)
			}
			picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
			if err == nil {
				err = os.WriteFile(filepath.Join(b.t.ArtifactDir(), fmt.Sprintf("%s-%s-%d.png", name, scheme, width)), picture, 0o644)
			}
			if err != nil {
				b.t.Fatal(err)
			}
		}
	}
	if all := b.complaints(); len(all) > 0 {
		b.t.Errorf("the console says %q", all)
	}
}

// fewColours returns the picture with at most 256 colours: the most frequent ones that can be told apart.
func fewColours(full *image.RGBA) *image.Paletted {
	seen := make(map[color.RGBA]int)
	each(full, func(_, _ int, c color.RGBA) { seen[c]++ })
	small := image.NewPaletted(full.Bounds(), nil)
	for _, c := range slices.SortedFunc(maps.Keys(seen), func(a, b color.RGBA) int { return cmp.Compare(seen[b], seen[a]) }) {
		if len(small.Palette) < 256 && !slices.ContainsFunc(small.Palette, func(one color.Color) bool { return alike(one.(color.RGBA), c) }) {
			small.Palette = append(small.Palette, c)
		}
	}
	nearest := make(map[color.RGBA]uint8)
	for c := range seen {
		nearest[c] = uint8(small.Palette.Index(c))
	}
	each(full, func(x, y int, c color.RGBA) { small.SetColorIndex(x, y, nearest[c]) })
	return small
}

func each(of *image.RGBA, f func(x, y int, c color.RGBA)) {
	for y := of.Rect.Min.Y; y < of.Rect.Max.Y; y++ {
		for x := of.Rect.Min.X; x < of.Rect.Max.X; x++ {
			f(x, y, of.RGBAAt(x, y))
		}
	}
}

// alike reports whether two colours look the same.
func alike(a, b color.RGBA) bool {
	far := func(x, y uint8) bool { return max(x, y)-min(x, y) > 4 }
	return !far(a.R, b.R) && !far(a.G, b.G) && !far(a.B, b.B)
}
