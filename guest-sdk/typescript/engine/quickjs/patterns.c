// Saves steps around a match which the standard prescribes, but which no code can see unless it has changed `RegExp`.

#define COMPILED_PATTERNS_MAX 32
#define KEPT_PATTERN_CHARACTERS_MAX 256

// A pattern that has been compiled since the last full collection. `split` and `matchAll` compile theirs in each call.
typedef struct CompiledPattern {
    JSValue source, code;
    int flags;
} CompiledPattern;

static CompiledPattern compiled_patterns[COMPILED_PATTERNS_MAX];

static CompiledPattern *place_of_pattern(JSRuntime *rt, JSValueConst source)
{
    if (TAG(source) != JS_TAG_STRING || JS_VALUE_GET_STRING(source)->len > KEPT_PATTERN_CHARACTERS_MAX)
        return NULL;
    return &compiled_patterns[hash_string(rt, JS_VALUE_GET_STRING(source), 0) % COMPILED_PATTERNS_MAX];
}

static void replace_pattern(JSRuntime *rt, CompiledPattern *place, CompiledPattern next)
{
    JS_FreeValueRT(rt, place->source);
    JS_FreeValueRT(rt, place->code);
    *place = next;
}

static bool find_pattern(JSContext *ctx, JSValueConst source, int flags, JSValue *code)
{
    CompiledPattern *place = place_of_pattern(ctx->rt, source);
    if (!place || place->flags != flags || !js_same_value(ctx, place->source, source))
        return false;
    *code = js_dup(place->code);
    return true;
}

static void keep_pattern(JSRuntime *rt, JSValueConst source, int flags, JSValueConst code)
{
    CompiledPattern *place = place_of_pattern(rt, source);
    if (place)
        replace_pattern(rt, place, (CompiledPattern){ js_dup(source), js_dup(code), flags });
}

static void forget_patterns(JSRuntime *rt)
{
    for (size_t at = 0; at < countof(compiled_patterns); at++)
        replace_pattern(rt, &compiled_patterns[at], (CompiledPattern){ 0 });
}

// Null unless the value is a RegExp whose only own property is `lastIndex`.
static JSObject *prototype_of_plain(JSContext *ctx, JSValueConst expression)
{
    JSShape *shape = js_get_regexp(ctx, expression, false) ? JS_VALUE_GET_OBJ(expression)->shape : NULL;
    return shape && shape->prop_count == 1 ? shape->proto : NULL;
}

static bool has_builtin_exec(JSContext *ctx, JSValueConst expression)
{
    JSObject *prototype = prototype_of_plain(ctx, expression);
    JSProperty *exec;
    JSShapeProperty *found = prototype ? find_own_property(&exec, prototype, JS_ATOM_exec) : NULL;
    return found && !(found->flags & JS_PROP_TMASK) && JS_IsCFunction(ctx, exec->u.value, js_regexp_exec, 0);
}

// Each `replace` reads `flags`, which would call eight getters. Returns the number of letters, or -1 if a getter has been changed.
static int write_builtin_flags(JSContext *ctx, JSValueConst expression, char *letters)
{
    // `place` counts the prototype's properties from `global` on.
    static const struct { uint8_t letter, place; int mask; } flags[] = {
        { 'd', 7, LRE_FLAG_INDICES }, { 'g', 0, LRE_FLAG_GLOBAL }, { 'i', 1, LRE_FLAG_IGNORECASE }, { 'm', 2, LRE_FLAG_MULTILINE },
        { 's', 3, LRE_FLAG_DOTALL }, { 'u', 4, LRE_FLAG_UNICODE }, { 'v', 5, LRE_FLAG_UNICODE_SETS }, { 'y', 6, LRE_FLAG_STICKY },
    };
    JSObject *prototype = prototype_of_plain(ctx, expression);
    JSProperty *values;
    JSShapeProperty *first = prototype ? find_own_property(&values, prototype, JS_ATOM_global) : NULL;
    if (!first || values + countof(flags) > prototype->prop + prototype->shape->prop_count)
        return -1;
    int set = lre_get_flags(str8(js_get_regexp(ctx, expression, false)->bytecode));
    int count = 0;
    for (size_t at = 0; at < countof(flags); at++) {
        size_t place = flags[at].place;
        JSObject *getter = (first[place].flags & JS_PROP_TMASK) == JS_PROP_GETSET ? values[place].u.getset.getter : NULL;
        if (!getter || !JS_IsCFunction(ctx, JS_MKPTR(JS_TAG_OBJECT, getter), (JSCFunction *)js_regexp_get_flag, flags[at].mask))
            return -1;
        if (set & flags[at].mask)
            letters[count++] = flags[at].letter;
    }
    return count;
}

// In search.c.
uint32_t stead_next_beginning(const uint8_t *code, const uint8_t *text, int is_wide, uint32_t from, uint32_t length);

// `split` would call `exec` at every position. Returns the next one at which a separator can begin, or else the length.
static uint32_t next_separator(JSContext *ctx, JSValueConst constructor, JSValueConst splitter, JSString *text, uint32_t from)
{
    if (constructor != ctx->regexp_ctor || !has_builtin_exec(ctx, splitter))
        return from;
    return stead_next_beginning(str8(js_get_regexp(ctx, splitter, false)->bytecode), str8(text), text->is_wide_char, from, text->len);
}
