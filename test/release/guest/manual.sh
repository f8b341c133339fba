# shellcheck shell=bash

# Prints the first code block of a page that contains a text, and fails if there is none: code_block PAGE TEXT
code_block() {
    awk -v text="$2" '
        { sub(/^ +/, "") }
        /^```/ {
            if (is_open && index(block, text)) { printf "%s", block; is_found = 1; exit }
            is_open = !is_open; block = ""; next
        }
        { block = block $0 "\n" }
        END { if (!is_found) { print FILENAME " has no code block with " text >"/dev/stderr"; exit 1 } }' "$1"
}
