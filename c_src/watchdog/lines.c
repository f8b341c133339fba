#include "watchdog/lines.h"

#include <string.h>

#include "watchdog/report.h"

/* After such a pause, a line that was cut counts as ended. Binary output has no line end, and would otherwise swallow the next message. */
enum { PAUSE_MS = 100 };

void line_splitter_add(struct line_splitter *reader, const char *bytes, size_t size, line_handler *handler, void *arg) {
    for (const char *end = bytes + size; bytes < end;) {
        const char *line_end = memchr(bytes, '\n', (size_t)(end - bytes));
        size_t piece = (size_t)((line_end ? line_end : end) - bytes);
        if (!reader->is_skipping) {
            size_t room = LINE_BYTES - reader->size, taken = piece < room ? piece : room;
            memcpy(reader->text + reader->size, bytes, taken);
            reader->size += taken;
            reader->is_skipping = piece > room;
            if (line_end || reader->is_skipping) {
                handler(arg, reader->text, reader->size, reader->is_skipping);
                reader->size = 0;
            }
        }
        if (!line_end)
            return;
        reader->is_skipping = false;
        bytes = line_end + 1;
    }
}

static void report_dropped(struct output_lines *lines) {
    if (lines->dropped)
        report_number(lines->vm, REPORT_DROPPED, lines->dropped);
    lines->dropped = 0;
}

static void on_output_line(void *arg, const char *text, size_t size, bool is_cut) {
    struct output_lines *lines = arg;
    size_t slot = lines->count++ % LAST_LINES;
    lines->last[slot].size = size < LAST_LINE_BYTES ? size : LAST_LINE_BYTES;
    memcpy(lines->last[slot].text, text, lines->last[slot].size);
    if (lines->now_ms >= lines->second_ends_ms) {
        report_dropped(lines);
        lines->second_ends_ms = lines->now_ms + 1000;
        lines->passed = 0;
    }
    if (lines->passed == lines->per_second) {
        lines->dropped++;
        return;
    }
    lines->passed++;
    report_text(lines->vm, is_cut ? REPORT_CUT : REPORT_LINE, text, size);
}

void output_lines_add(struct output_lines *lines, const char *bytes, size_t size, int64_t now_ms) {
    if (now_ms - lines->now_ms >= PAUSE_MS)
        lines->reader.is_skipping = false;
    lines->now_ms = now_ms;
    line_splitter_add(&lines->reader, bytes, size, on_output_line, lines);
}

int output_lines_tick(struct output_lines *lines, int64_t now_ms) {
    if (now_ms >= lines->second_ends_ms)
        report_dropped(lines);
    return lines->dropped ? (int)(lines->second_ends_ms - now_ms) : -1;
}

void output_lines_end(struct output_lines *lines) {
    if (lines->reader.size)
        on_output_line(lines, lines->reader.text, lines->reader.size, false);
    report_dropped(lines);
    for (uint64_t i = lines->count > LAST_LINES ? lines->count - LAST_LINES : 0; i < lines->count; i++)
        report_text(lines->vm, REPORT_LAST, lines->last[i % LAST_LINES].text, lines->last[i % LAST_LINES].size);
}
