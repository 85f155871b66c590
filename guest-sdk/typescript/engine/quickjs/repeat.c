// Runs a greedy repetition of one character or class, such as `[^\n]*`, as one instruction.
//
// QuickJS would run three instructions for each character, and push a state to which it can backtrack.

// A bit for each character of ASCII.
typedef struct __attribute__((packed)) AsciiSet {
    uint32_t words[4];
} AsciiSet;

// The operands of `REOP_repeat`. The instruction that it repeats follows them.
typedef struct __attribute__((packed)) Repetition {
    uint32_t min, max, atom_bytes;
    AsciiSet ascii;
} Repetition;

static inline bool has_ascii(const AsciiSet *set, uint32_t c)
{
    return set->words[c / 32] >> c % 32 & 1;
}

static void add_ascii(AsciiSet *set, uint32_t low, uint32_t high)
{
    for (; low <= high && low < 128; low = (low | 31) + 1)
        set->words[low / 32] |= ~0u << low % 32 & ~0u >> (31 - min_uint32(high, low | 31) % 32);
}

// The size of an instruction that takes one character, or 0 for another instruction.
static size_t atom_bytes(const uint8_t *atom)
{
    switch (*atom) {
    case REOP_char: case REOP_char_i: case REOP_dot: case REOP_any: case REOP_space: case REOP_not_space:
        return reopcode_info[*atom].size;
    case REOP_range: case REOP_range_i:
        return 3 + 4 * get_u16(atom + 1);
    case REOP_range32: case REOP_range32_i:
        return 3 + 8 * get_u16(atom + 1);
    default:
        return 0;
    }
}

static bool ignores_case(const uint8_t *atom)
{
    return *atom == REOP_char_i || *atom == REOP_range_i || *atom == REOP_range32_i;
}

// `atom_takes` for all of ASCII at once, because `split` and `matchAll` compile their pattern in each call.
static AsciiSet ascii_of(const uint8_t *atom, bool is_unicode)
{
    const uint32_t spaces = 1 << '\t' | 1 << '\n' | 1 << '\v' | 1 << '\f' | 1 << '\r';
    AsciiSet set = { 0 };
    switch (*atom) {
    case REOP_dot: return (AsciiSet){ { ~(1u << '\n' | 1u << '\r'), ~0u, ~0u, ~0u } };
    case REOP_any: return (AsciiSet){ { ~0u, ~0u, ~0u, ~0u } };
    case REOP_space: return (AsciiSet){ { spaces, 1 } };
    case REOP_not_space: return (AsciiSet){ { ~spaces, ~1u, ~0u, ~0u } };
    case REOP_char: case REOP_char_i:
        add_ascii(&set, get_u16(atom + 1), get_u16(atom + 1));
        break;
    case REOP_range: case REOP_range_i:
        for (size_t at = 3, end = atom_bytes(atom); at < end; at += 4)
            add_ascii(&set, get_u16(atom + at), get_u16(atom + at + 2));
        break;
    default:
        for (size_t at = 3, end = atom_bytes(atom); at < end; at += 8)
            add_ascii(&set, get_u32(atom + at), get_u32(atom + at + 4));
    }
    if (ignores_case(atom)) {
        // The third word has the upper case, and the fourth the lower case. The canonical one decides for both.
        const uint32_t letters = ((1 << 26) - 1) << 1;
        uint32_t taken = set.words[is_unicode ? 3 : 2] & letters;
        set.words[2] = (set.words[2] & ~letters) | taken;
        set.words[3] = (set.words[3] & ~letters) | taken;
    }
    return set;
}

static no_inline bool atom_takes(const uint8_t *atom, uint32_t c, bool is_unicode)
{
    if (ignores_case(atom))
        c = lre_canonicalize(c, is_unicode);
    switch (*atom) {
    case REOP_char: case REOP_char_i: return c == get_u16(atom + 1);
    case REOP_dot: return !is_line_terminator(c);
    case REOP_any: return true;
    case REOP_space: return lre_is_space(c);
    case REOP_not_space: return !lre_is_space(c);
    }
    bool is_wide = *atom == REOP_range32 || *atom == REOP_range32_i;
    // In a range of 16 bits, the largest number stands for all larger ones.
    if (!is_wide)
        c = min_uint32(c, 0xffff);
    for (size_t low = 0, high = get_u16(atom + 1); low < high;) {
        size_t middle = (low + high) / 2;
        const uint8_t *range = atom + 3 + middle * (is_wide ? 8 : 4);
        if (c < (is_wide ? get_u32(range) : get_u16(range)))
            high = middle;
        else if (c > (is_wide ? get_u32(range + 4) : get_u16(range + 2)))
            low = middle + 1;
        else
            return true;
    }
    return false;
}

// Returns false if the code from `start` on is not one such instruction.
static bool insert_repetition(REParseState *s, int start, int min, int max)
{
    Repetition repetition = { min, max, s->byte_code.size - start };
    const uint8_t *atom = s->byte_code.buf + start;
    if (dbuf_error(&s->byte_code) || repetition.atom_bytes == 0 || repetition.atom_bytes != atom_bytes(atom))
        return false;
    repetition.ascii = ascii_of(atom, s->is_unicode);
    if (dbuf_insert(&s->byte_code, start, 1 + sizeof(repetition)))
        return false;
    s->byte_code.buf[start] = REOP_repeat;
    memcpy(s->byte_code.buf + start + 1, &repetition, sizeof(repetition));
    return true;
}

// Returns the end of the longest match, or null if there is none. `shortest` gets the end of the shortest one.
static inline const uint8_t *repeat(REExecContext *s, const Repetition *repetition, const uint8_t *at, const uint8_t **shortest)
{
    uint32_t count = 0;
    *shortest = at;
    while (count < repetition->max && at < s->cbuf_end) {
        const uint8_t *next = at;
        uint32_t c;
        GET_CHAR(c, next, s->cbuf_end, s->cbuf_type);
        if (likely(c < 128) ? !has_ascii(&repetition->ascii, c) : !atom_takes((const uint8_t *)(repetition + 1), c, s->is_unicode))
            break;
        at = next;
        if (++count == repetition->min)
            *shortest = at;
    }
    return count >= repetition->min ? at : NULL;
}
