// Finds the places where a regular expression can begin.
//
// QuickJS would run the whole pattern at every position of the text, even if it begins with `^`. Here the compiler notes which ASCII
// characters can be the first, and the search tries only those.

// The instructions before a pattern that is not sticky, with which QuickJS would try each position.
#define SEARCH_LOOP_BYTES 11
// A pattern whose beginning has more instructions may begin anywhere.
#define ANALYSED_STEPS_MAX 200

// The last bytes of the compiled pattern.
typedef struct Beginnings {
    bool is_known;
    bool at_start;
    // If so, also at every character beyond ASCII.
    bool at_characters;
    uint8_t ascii[128 / 8];
} Beginnings;

static void allow_characters(Beginnings *beginnings, uint32_t low, uint32_t high, bool ignores_case)
{
    beginnings->at_characters = true;
    for (uint32_t c = low; c <= high && c < 128; c++) {
        bool is_letter = (c | 32) >= 'a' && (c | 32) <= 'z';
        uint32_t other = ignores_case && is_letter ? c ^ 32 : c;
        beginnings->ascii[c / 8] |= 1 << c % 8;
        beginnings->ascii[other / 8] |= 1 << other % 8;
    }
}

// Follows each path to its first character. Returns false if it cannot tell.
static bool analyse(Beginnings *beginnings, const uint8_t *pc, int *steps_left)
{
    while ((*steps_left)-- > 0) {
        int opcode = *pc;
        const uint8_t *next = pc + reopcode_info[opcode].size;
        switch (opcode) {
        case REOP_char: case REOP_char_i:
            allow_characters(beginnings, get_u16(pc + 1), get_u16(pc + 1), opcode == REOP_char_i);
            return true;
        case REOP_range: case REOP_range_i:
            for (int at = 0; at < get_u16(pc + 1); at++)
                allow_characters(beginnings, get_u16(next + 4 * at), get_u16(next + 4 * at + 2), opcode == REOP_range_i);
            return true;
        case REOP_range32: case REOP_range32_i:
            for (int at = 0; at < get_u16(pc + 1); at++)
                allow_characters(beginnings, get_u32(next + 8 * at), get_u32(next + 8 * at + 4), opcode == REOP_range32_i);
            return true;
        case REOP_space:
            allow_characters(beginnings, '\t', '\r', false);
            allow_characters(beginnings, ' ', ' ', false);
            return true;
        case REOP_line_start:
            beginnings->at_start = true;
            return true;
        case REOP_split_goto_first: case REOP_split_next_first:
            if (!analyse(beginnings, next + (int32_t)get_u32(pc + 1), steps_left))
                return false;
            break;
        // Assertions take no character, and to ignore them only allows more.
        case REOP_goto: case REOP_lookahead: case REOP_negative_lookahead:
            next += (int32_t)get_u32(pc + 1);
            break;
        case REOP_line_start_m: case REOP_line_end: case REOP_line_end_m:
        case REOP_word_boundary: case REOP_word_boundary_i: case REOP_not_word_boundary: case REOP_not_word_boundary_i:
        case REOP_save_start: case REOP_save_end: case REOP_save_reset:
        case REOP_set_i32: case REOP_set_char_pos: case REOP_check_advance:
            break;
        default:
            return false;
        }
        pc = next;
    }
    return false;
}

static int append_beginnings(DynBuf *code)
{
    Beginnings beginnings = { 0 };
    int steps_left = ANALYSED_STEPS_MAX;
    bool is_sticky = lre_get_flags(code->buf) & LRE_FLAG_STICKY;
    beginnings.is_known = !is_sticky && analyse(&beginnings, code->buf + RE_HEADER_LEN + SEARCH_LOOP_BYTES, &steps_left);
    return dbuf_put(code, (const uint8_t *)&beginnings, sizeof(beginnings));
}

static intptr_t search(REExecContext *s, uint8_t **capture, const uint8_t *code, const uint8_t *at)
{
    const uint8_t *pc = code + RE_HEADER_LEN;
    const Beginnings *beginnings = (const Beginnings *)(pc + get_u32(code + RE_HEADER_BYTECODE_LEN)) - 1;
    if (!beginnings->is_known)
        return lre_exec_backtrack(s, capture, pc, at);
    for (bool is_possible = beginnings->at_start && at == s->cbuf;; is_possible = false) {
        const uint8_t *next = at;
        if (at < s->cbuf_end) {
            uint32_t c;
            GET_CHAR(c, next, s->cbuf_end, s->cbuf_type);
            is_possible |= c < 128 ? beginnings->ascii[c / 8] >> c % 8 & 1 : beginnings->at_characters;
        }
        if (is_possible) {
            intptr_t result = lre_exec_backtrack(s, capture, pc + SEARCH_LOOP_BYTES, at);
            if (result != 0)
                return result;
            for (int i = 0; i < s->capture_count * 2; i++)
                capture[i] = NULL;
        }
        if (next >= s->cbuf_end || !beginnings->at_characters)
            return 0;
        at = next;
    }
}
