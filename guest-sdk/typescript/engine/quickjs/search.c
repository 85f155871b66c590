// Finds the places where a regular expression can begin.
//
// QuickJS would run the whole pattern at every position of the text, even if it begins with `^`. Here the compiler notes which ASCII
// characters can be the first, and the search tries only those. A guard does the same for the alternatives of `a|b`.

// The instructions before a pattern that is not sticky, with which QuickJS would try each position.
#define SEARCH_LOOP_BYTES 11
// A pattern whose beginning has more instructions may begin anywhere.
#define ANALYSED_STEPS_MAX 200

// The last bytes of the compiled pattern, and the operand of `REOP_guard`.
typedef struct Beginnings {
    bool is_known;
    bool at_start;
    // If so, also at every character beyond ASCII.
    bool at_characters;
    AsciiSet ascii;
} Beginnings;

static void allow_characters(Beginnings *beginnings, AsciiSet ascii)
{
    beginnings->at_characters = true;
    for (size_t at = 0; at < countof(ascii.words); at++)
        beginnings->ascii.words[at] |= ascii.words[at];
}

// Follows each path to its first character. Returns false if it cannot tell.
static bool analyse(Beginnings *beginnings, const uint8_t *pc, bool is_unicode, int *steps_left)
{
    while ((*steps_left)-- > 0) {
        if (atom_bytes(pc) > 0) {
            allow_characters(beginnings, ascii_of(pc, is_unicode));
            return true;
        }
        const uint8_t *next = pc + reopcode_info[*pc].size;
        switch (*pc) {
        case REOP_repeat: {
            const Repetition *repetition = (const Repetition *)(pc + 1);
            allow_characters(beginnings, repetition->ascii);
            if (repetition->min > 0)
                return true;
            next += repetition->atom_bytes;
            break;
        }
        case REOP_guard: {
            const Beginnings *guarded = (const Beginnings *)(pc + 1);
            beginnings->at_start |= guarded->at_start;
            if (guarded->at_characters)
                allow_characters(beginnings, guarded->ascii);
            next += 5 + get_u32(next + 1);
            break;
        }
        case REOP_line_start:
            beginnings->at_start = true;
            return true;
        case REOP_split_goto_first: case REOP_split_next_first:
            if (!analyse(beginnings, next + (int32_t)get_u32(pc + 1), is_unicode, steps_left))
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

static int append_beginnings(DynBuf *code, bool is_unicode)
{
    Beginnings beginnings = { 0 };
    int steps_left = ANALYSED_STEPS_MAX;
    bool is_sticky = lre_get_flags(code->buf) & LRE_FLAG_STICKY;
    beginnings.is_known = analyse(&beginnings, code->buf + RE_HEADER_LEN + (is_sticky ? 0 : SEARCH_LOOP_BYTES), is_unicode, &steps_left);
    return dbuf_put(code, (const uint8_t *)&beginnings, sizeof(beginnings));
}

// The code ends with a split and the alternatives that it prefers. If memory runs out, `code` keeps the error.
static void insert_guard(DynBuf *code, bool is_unicode, int split)
{
    Beginnings beginnings = { 0 };
    int steps_left = ANALYSED_STEPS_MAX;
    // The analysis gives up at this instruction.
    if (dbuf_error(code) || dbuf_putc(code, REOP_match))
        return;
    beginnings.is_known = analyse(&beginnings, code->buf + split + 5, is_unicode, &steps_left);
    code->size--;
    if (!beginnings.is_known || dbuf_insert(code, split, 1 + sizeof(beginnings)))
        return;
    code->buf[split] = REOP_guard;
    memcpy(code->buf + split + 1, &beginnings, sizeof(beginnings));
}

static inline bool may_begin(REExecContext *s, const Beginnings *beginnings, const uint8_t *at)
{
    if (beginnings->at_start && at == s->cbuf)
        return true;
    if (at >= s->cbuf_end)
        return false;
    uint32_t c = s->cbuf_type == 0 ? *at : *(const uint16_t *)at;
    return c < 128 ? has_ascii(&beginnings->ascii, c) : beginnings->at_characters;
}

static const Beginnings *beginnings_of(const uint8_t *code)
{
    return (const Beginnings *)(code + RE_HEADER_LEN + get_u32(code + RE_HEADER_BYTECODE_LEN)) - 1;
}

uint32_t stead_next_beginning(const uint8_t *code, const uint8_t *text, int is_wide, uint32_t from, uint32_t length)
{
    const Beginnings *beginnings = beginnings_of(code);
    REExecContext s;
    s.cbuf = text;
    s.cbuf_end = text + (length << is_wide);
    s.cbuf_type = is_wide;
    while (beginnings->is_known && from < length && !may_begin(&s, beginnings, text + (from << is_wide)))
        from++;
    return from;
}

static intptr_t lre_exec_backtrack(REExecContext *s, uint8_t **capture, const uint8_t *pc, const uint8_t *cptr);

static intptr_t search(REExecContext *s, uint8_t **capture, const uint8_t *code, const uint8_t *at)
{
    const uint8_t *pc = code + RE_HEADER_LEN;
    const Beginnings *beginnings = beginnings_of(code);
    if (!beginnings->is_known || lre_get_flags(code) & LRE_FLAG_STICKY)
        return lre_exec_backtrack(s, capture, pc, at);
    for (bool is_possible = beginnings->at_start && at == s->cbuf;; is_possible = false) {
        const uint8_t *next = at;
        if (at < s->cbuf_end) {
            uint32_t c;
            GET_CHAR(c, next, s->cbuf_end, s->cbuf_type);
            is_possible |= c < 128 ? has_ascii(&beginnings->ascii, c) : beginnings->at_characters;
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
