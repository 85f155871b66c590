// `JSON.stringify` without recursion, for the reason in json-read.c.

static int write_quoted(StringBuffer *out, JSValueConst text)
{
    size_t length = 0;
    size_t plain = 0;
    const uint8_t *codes = stead_narrow_text(text, &length);
    while (plain < length && codes[plain] >= ' ' && codes[plain] != '"' && codes[plain] != '\\')
        plain++;
    if (codes && plain == length)
        return string_buffer_putc8(out, '"') || string_buffer_write8(out, codes, length) || string_buffer_putc8(out, '"');
    JSValue quoted = JS_ToQuotedString(out->ctx, text);
    return JS_IsException(quoted) || string_buffer_concat_value_free(out, quoted);
}

static void write_line_break(JSONStringifyContext *options, int depth)
{
    if (JS_IsEmptyString(options->gap))
        return;
    string_buffer_putc8(options->b, '\n');
    while (depth-- > 0)
        string_buffer_concat_value(options->b, options->gap);
}

static bool is_json_container(JSValueConst value)
{
    if (!JS_IsObject(value))
        return false;
    int class = JS_VALUE_GET_OBJ(value)->class_id;
    return class != JS_CLASS_STRING && class != JS_CLASS_NUMBER && class != JS_CLASS_BOOLEAN && class != JS_CLASS_BIG_INT && class != JS_CLASS_RAWJSON;
}

// Takes the value. Writes all of a primitive, and only the beginning of a container.
static int begin_value(JsonStack *stack, JSONStringifyContext *options, JSValue value)
{
    JSContext *ctx = stack->ctx;
    if (JS_IsString(value)) {
        int status = write_quoted(options->b, value);
        JS_FreeValue(ctx, value);
        return status;
    }
    if (!is_json_container(value))
        return js_json_to_str(ctx, options, JS_UNDEFINED, value, options->empty);
    for (int at = 0; at < stack->depth; at++) {
        if (stack->levels[at].container == value) {
            JS_FreeValue(ctx, value);
            JS_ThrowTypeError(ctx, "circular reference");
            return -1;
        }
    }
    bool has_list = !JS_IsUndefined(options->property_list);
    JsonLevel *level = push_filled_level(stack, value, !has_list);
    if (!level || (has_list && !level->is_array && js_get_length64(ctx, &level->count, options->property_list)))
        return -1;
    return string_buffer_putc8(options->b, level->is_array ? '[' : '{');
}

// `key` is a string, or the index in an array.
static int write_member(JsonStack *stack, JSONStringifyContext *options, JSValueConst key)
{
    JSContext *ctx = stack->ctx;
    JsonLevel *level = top_level(stack);
    JSValue value = JS_GetPropertyValue(ctx, level->container, js_dup(key));
    bool is_final = JS_IsUndefined(options->replacer_func) && (JS_IsString(value) || JS_IsNumber(value));
    if (!is_final && !JS_IsException(value)) {
        JSValue name = JS_ToString(ctx, key);
        set_value(ctx, &value, JS_IsException(name) ? name : js_json_check(ctx, options, level->container, js_dup(value), name));
        JS_FreeValue(ctx, name);
    }
    if (JS_IsException(value))
        return -1;
    if (JS_IsUndefined(value) && !level->is_array)
        return 0;
    if (level->has_written)
        string_buffer_putc8(options->b, ',');
    level->has_written = true;
    write_line_break(options, stack->depth);
    if (!level->is_array && (write_quoted(options->b, key) || string_buffer_puts8(options->b, JS_IsEmptyString(options->gap) ? ":" : ": "))) {
        JS_FreeValue(ctx, value);
        return -1;
    }
    return begin_value(stack, options, JS_IsUndefined(value) ? JS_NULL : value);
}

static JSValue next_key(JSContext *ctx, JSONStringifyContext *options, JsonLevel *level)
{
    int64_t at = level->at++;
    if (level->is_array)
        return js_int64(at);
    return level->names ? JS_AtomToString(ctx, level->names[at].atom) : JS_GetPropertyInt64(ctx, options->property_list, at);
}

// Takes the value.
static int write_json(JSContext *ctx, JSONStringifyContext *options, JSValue value)
{
    JsonStack stack = { ctx };
    int status = begin_value(&stack, options, value);
    while (status == 0 && stack.depth > 0) {
        JsonLevel *level = top_level(&stack);
        if (level->at < level->count) {
            JSValue key = next_key(ctx, options, level);
            status = JS_IsException(key) || write_member(&stack, options, key);
            JS_FreeValue(ctx, key);
            continue;
        }
        if (level->has_written)
            write_line_break(options, stack.depth - 1);
        status = string_buffer_putc8(options->b, level->is_array ? ']' : '}');
        JS_FreeValue(ctx, pop_level(&stack));
    }
    pop_all_levels(&stack);
    js_free(ctx, stack.levels);
    return status;
}
