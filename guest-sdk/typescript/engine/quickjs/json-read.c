// `JSON.parse` without recursion. The tokens and the errors are QuickJS's own.
//
// The host's stack ends long before the stack that QuickJS watches, and code cannot catch its overflow.

// Deeper data gives a RangeError. Recursive code in the engine could not walk through it anyway.
#define JSON_DEPTH_MAX 4096
// A double holds every integer of so many digits, and divides two of them with correct rounding.
#define EXACT_DIGITS_MAX 15

// An array or object that is being parsed, revived or written.
typedef struct JsonLevel {
    JSValue container;
    bool is_array;
    // The members that have been begun, and all members.
    int64_t at, count;
    // The name of the present member, while parsing or reviving.
    JSAtom name;
    JSPropertyEnum *names;
    // The source texts of the members, for a reviver.
    JSONParseRecord *record;
    int record_capacity;
    bool has_written;
} JsonLevel;

typedef struct JsonStack {
    JSContext *ctx;
    JsonLevel *levels;
    int depth, capacity;
} JsonStack;

// Takes the container, which may be an exception.
static JsonLevel *push_level(JsonStack *stack, JSValue container, bool is_array)
{
    if (JS_IsException(container))
        return NULL;
    if (stack->depth == JSON_DEPTH_MAX) {
        JS_ThrowRangeError(stack->ctx, "JSON is nested more than %d levels deep", JSON_DEPTH_MAX);
    } else if (!js_resize_array(stack->ctx, (void **)&stack->levels, sizeof(JsonLevel), &stack->capacity, max_int(stack->depth + 1, 4))) {
        stack->levels[stack->depth] = (JsonLevel){ container, is_array };
        return &stack->levels[stack->depth++];
    }
    JS_FreeValue(stack->ctx, container);
    return NULL;
}

// Pushes a container that has its members already.
static JsonLevel *push_filled_level(JsonStack *stack, JSValue container, bool lists_names)
{
    JsonLevel *level = push_level(stack, container, false);
    int is_array = level ? js_is_array(stack->ctx, container) : -1;
    if (is_array < 0)
        return NULL;
    level->is_array = is_array;
    if (is_array)
        return js_get_length64(stack->ctx, &level->count, container) ? NULL : level;
    uint32_t count = 0;
    if (lists_names && JS_GetOwnPropertyNames(stack->ctx, &level->names, &count, container, JS_GPN_ENUM_ONLY | JS_GPN_STRING_MASK))
        return NULL;
    level->count = count;
    return level;
}

static force_inline JsonLevel *top_level(JsonStack *stack)
{
    return &stack->levels[stack->depth - 1];
}

// Returns the container.
static JSValue pop_level(JsonStack *stack)
{
    JsonLevel *level = &stack->levels[--stack->depth];
    JS_FreeAtom(stack->ctx, level->name);
    js_free_prop_enum(stack->ctx, level->names, level->count);
    return level->container;
}

static void pop_all_levels(JsonStack *stack)
{
    while (stack->depth > 0)
        JS_FreeValue(stack->ctx, pop_level(stack));
}

// The text is a valid number.
static JSValue json_number_of(const uint8_t *begin, const uint8_t *end)
{
    bool is_negative = *begin == '-';
    const uint8_t *at = begin + is_negative;
    int64_t digits = 0;
    int64_t divisor = 1;
    if (end - at <= EXACT_DIGITS_MAX) {
        for (; is_digit(*at); at++)
            digits = digits * 10 + (*at - '0');
        for (at += at < end && *at == '.'; is_digit(*at); at++) {
            digits = digits * 10 + (*at - '0');
            divisor *= 10;
        }
    }
    if (at < end)
        return js_float64(strtod((const char *)begin, NULL));
    return number_of((double)digits / (double)(is_negative ? -divisor : divisor));
}

// Makes the token of a string of ASCII without escapes. Returns false for any other string.
static bool read_plain_string(JSParseState *s, const uint8_t **begin)
{
    const uint8_t *end = *begin;
    while (*end >= ' ' && *end < 128 && *end != '"' && *end != '\\')
        end++;
    if (*end != '"')
        return false;
    JSValue text = end == *begin ? js_empty_string(s->ctx->rt) : js_new_string8_len(s->ctx, (const char *)*begin, end - *begin);
    if (JS_IsException(text))
        return false;
    s->token.val = TOK_STRING;
    s->token.u.str.str = text;
    *begin = end + 1;
    return true;
}

// `json_next_token`, which is a large function, with a short way for most tokens.
static force_inline int advance(JSParseState *s)
{
    uint8_t first = *s->buf_ptr;
    bool is_mark = first == ',' || first == ':' || first == '[' || first == ']' || first == '{' || first == '}';
    if (!is_mark || s->token.val == TOK_IDENT)
        return json_next_token(s);
    if (s->token.val == TOK_STRING)
        JS_FreeValue(s->ctx, s->token.u.str.str);
    s->token.val = first;
    s->token.ptr = s->buf_ptr++;
    return 0;
}

static JSValue primitive_of_token(JSParseState *s)
{
    JSToken *token = &s->token;
    if (token->val == TOK_STRING)
        return js_dup(token->u.str.str);
    if (token->val == TOK_NUMBER)
        return token->u.num.val;
    JSAtom word = token->val == TOK_IDENT ? token->u.ident.atom : JS_ATOM_NULL;
    if (word == JS_ATOM_true || word == JS_ATOM_false)
        return js_bool(word == JS_ATOM_true);
    if (word == JS_ATOM_null)
        return JS_NULL;
    if (token->val == TOK_EOF)
        js_parse_error(s, "Unexpected end of JSON input");
    else
        js_parse_error(s, "unexpected token: '%.*s'", (int)(s->buf_ptr - token->ptr), token->ptr);
    return JS_EXCEPTION;
}

// Reads up to the value of the next member.
static int begin_member(JSParseState *s, JsonLevel *level)
{
    if (level->at++ > 0) {
        if (s->token.val != ',')
            return json_parse_error(s, s->token.ptr, level->is_array ? "Expected ',' or ']' after array element" : "Expected ',' or '}' after property value");
        if (advance(s))
            return -1;
    }
    if (level->is_array) {
        level->name = __JS_AtomFromUInt32(level->at - 1);
        return 0;
    }
    if (s->token.val != TOK_STRING)
        return json_parse_error(s, s->token.ptr, "Expected property name or '}'");
    JS_FreeAtom(s->ctx, level->name);
    level->name = JS_ValueToAtom(s->ctx, s->token.u.str.str);
    if (level->name == JS_ATOM_NULL || advance(s))
        return -1;
    return s->token.val == ':' ? advance(s) : json_parse_error(s, s->token.ptr, "Expected ':' after property name");
}

// Fills `record`, unless it is null. All records of containers have the form of an object's, also those of arrays.
static JSValue read_json(JsonStack *stack, JSParseState *s, JSONParseRecord *record)
{
    JSContext *ctx = s->ctx;
    bool has_collected = false;
    for (;;) {
        JSValue value = JS_UNDEFINED;
        bool is_array = s->token.val == '[';
        if (is_array || s->token.val == '{') {
            stead_collect_at_most_once(ctx->rt, &has_collected);
            JsonLevel *level = push_level(stack, is_array ? JS_NewArray(ctx) : JS_NewObject(ctx), is_array);
            if (!level)
                return JS_EXCEPTION;
            level->record = record;
            if (record)
                json_parse_record_init_obj(ctx, record, level->container);
        } else {
            value = primitive_of_token(s);
            if (JS_IsException(value))
                return value;
            if (record)
                json_parse_record_init_primitive(ctx, record, value, s->token.ptr - s->buf_start, s->buf_ptr - s->token.ptr);
        }
        JsonLevel *level;
        for (;; value = pop_level(stack)) {
            if (advance(s)) {
                JS_FreeValue(ctx, value);
                return JS_EXCEPTION;
            }
            if (stack->depth == 0)
                return value;
            level = top_level(stack);
            if (!JS_IsUndefined(value) && JS_DefinePropertyValue(ctx, level->container, level->name, value, JS_PROP_C_W_E) < 0)
                return JS_EXCEPTION;
            if (s->token.val != (level->is_array ? ']' : '}'))
                break;
        }
        if (begin_member(s, level))
            return JS_EXCEPTION;
        if (record && !(record = json_parse_record_add(ctx, level->record, level->name, &level->record_capacity)))
            return JS_EXCEPTION;
    }
}

// The stack has grown to the depth of the records when they were made.
static void free_records(JsonStack *stack, JSONParseRecord *record)
{
    for (int depth = 0;;) {
        JSONParseRecordObject *members = JS_IsObject(record->value) ? &record->u.obj : NULL;
        if (members && members->count > 0) {
            JSONParseRecordEntry *last = &members->entries[--members->count];
            JS_FreeAtom(stack->ctx, last->atom);
            stack->levels[depth++].record = record;
            record = &last->parse_record;
            continue;
        }
        if (members) {
            js_free(stack->ctx, members->entries);
            js_free(stack->ctx, members->hash_table);
        }
        JS_FreeValue(stack->ctx, record->value);
        if (depth == 0)
            return;
        record = stack->levels[--depth].record;
    }
}

// Takes the value. `source` is null unless the value is a primitive of the text.
static JSValue call_reviver(JSContext *ctx, JSValueConst reviver, JsonLevel *holder, JSValue value, const char *source, size_t length)
{
    JSValue arguments[] = { JS_AtomToString(ctx, holder->name), value, JS_NewObject(ctx) };
    bool has_failed = JS_IsException(arguments[0]) || JS_IsException(arguments[2]);
    if (source && !has_failed) {
        JSValue text = JS_NewStringLen(ctx, source, length);
        has_failed = JS_IsException(text) || JS_DefinePropertyValue(ctx, arguments[2], JS_ATOM_source, text, JS_PROP_C_W_E) < 0;
    }
    JSValue result = has_failed ? JS_EXCEPTION : JS_Call(ctx, reviver, holder->container, countof(arguments), arguments);
    for (size_t at = 0; at < countof(arguments); at++)
        JS_FreeValue(ctx, arguments[at]);
    return result;
}

// `root` holds the parsed value under the empty name.
static JSValue revive(JsonStack *stack, JsonLevel *root, JSValueConst reviver, const char *text, JSONParseRecord *record)
{
    JSContext *ctx = stack->ctx;
    for (JsonLevel *level = root;;) {
        JSValue value;
        if (level == root || level->at < level->count) {
            if (level != root) {
                JS_FreeAtom(ctx, level->name);
                level->name = level->is_array ? JS_NewAtomInt64(ctx, level->at) : JS_DupAtom(ctx, level->names[level->at].atom);
                level->at++;
                record = level->record ? json_parse_record_find(ctx, level->record, level->name) : NULL;
            }
            value = level->name == JS_ATOM_NULL ? JS_EXCEPTION : JS_GetProperty(ctx, level->container, level->name);
            if (JS_IsException(value))
                return value;
            // The reviver may have replaced the member.
            if (record && !js_same_value(ctx, record->value, value))
                record = NULL;
            if (JS_IsObject(value)) {
                if (!(level = push_filled_level(stack, value, true)))
                    return JS_EXCEPTION;
                level->record = record;
                continue;
            }
        } else {
            value = pop_level(stack);
            level = stack->depth > 0 ? top_level(stack) : root;
            record = NULL;
        }
        const char *source = record ? text + record->u.primitive.source_pos : NULL;
        value = call_reviver(ctx, reviver, level, value, source, record ? record->u.primitive.source_len : 0);
        if (level == root || JS_IsException(value))
            return value;
        int status = JS_IsUndefined(value) ? JS_DeleteProperty(ctx, level->container, level->name, 0)
                                           : JS_DefinePropertyValue(ctx, level->container, level->name, value, JS_PROP_C_W_E);
        if (status < 0)
            return JS_EXCEPTION;
    }
}

static JSValue parse_json(JSContext *ctx, JSValueConst receiver, int argc, JSValueConst *argv)
{
    size_t length;
    const char *text = JS_ToCStringLen(ctx, &length, argv[0]);
    if (!text)
        return JS_EXCEPTION;
    bool has_reviver = argc > 1 && JS_IsFunction(ctx, argv[1]);
    JsonStack stack = { ctx };
    JSONParseRecord record = { JS_UNDEFINED };
    JSParseState s;
    js_parse_init(ctx, &s, text, length, "<input>", 1);
    JSValue value = advance(&s) ? JS_EXCEPTION : read_json(&stack, &s, has_reviver ? &record : NULL);
    if (!JS_IsException(value) && s.token.val != TOK_EOF) {
        js_parse_error(&s, "unexpected data at the end");
        set_value(ctx, &value, JS_EXCEPTION);
    }
    if (has_reviver && !JS_IsException(value)) {
        JsonLevel root = { JS_NewObject(ctx), .name = JS_ATOM_empty_string };
        bool has_failed = JS_IsException(root.container) || JS_DefinePropertyValueConst(ctx, root.container, root.name, value, JS_PROP_C_W_E) < 0;
        set_value(ctx, &value, has_failed ? JS_EXCEPTION : revive(&stack, &root, argv[1], text, &record));
        JS_FreeValue(ctx, root.container);
    }
    json_free_token(&s, &s.token);
    pop_all_levels(&stack);
    free_records(&stack, &record);
    js_free(ctx, stack.levels);
    JS_FreeCString(ctx, text);
    return value;
}
