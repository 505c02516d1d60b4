// Go's side of compare.py, which describes the protocol. With an argument, it lists the Unicode classes.
package main

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

func respond(request string) string {
	first, second, _ := strings.Cut(request, " ")
	pattern, _ := hex.DecodeString(first)
	text, _ := hex.DecodeString(second)
	r, err := regexp.Compile(string(pattern))
	if err != nil {
		return fmt.Sprintf("error %x", err.Error())
	}
	var out strings.Builder
	fmt.Fprint(&out, r.Match(text))
	for _, match := range r.FindAllIndex(text, -1) {
		fmt.Fprintf(&out, " %d-%d", match[0], match[1])
	}
	for i, group := range r.FindSubmatch(text) {
		if i >= 1 && i <= 3 && len(group) > 0 {
			fmt.Fprintf(&out, " $%d=%x", i, group)
		}
	}
	return out.String()
}

func main() {
	if len(os.Args) > 1 {
		fmt.Println(strings.Join(slices.Concat(slices.Sorted(maps.Keys(unicode.Categories)),
			slices.Sorted(maps.Keys(unicode.CategoryAliases)), slices.Sorted(maps.Keys(unicode.Scripts))), " "))
		return
	}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<25)
	for lines.Scan() {
		fmt.Println(respond(lines.Text()))
	}
}
