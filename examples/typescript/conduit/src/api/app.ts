import { Code, Rejection } from "@stead/sdk";
import { httpStatusOf } from "@stead/sdk/http";
import { Hono } from "hono";
import { cors } from "hono/cors";
import { Problem } from "../gen/problem.js";
import { notFound } from "../problem.js";
import { articles } from "./articles.js";
import { profiles } from "./profiles.js";
import { type Env, readToken } from "./session.js";
import { login, user } from "./users.js";

function errorResponse(error: Error): Response {
  if (!(error instanceof Rejection)) throw error;
  const detail = error.details.find(({ typeName }) => typeName === Problem.$type);
  const { subject, text } = detail ? Problem.decode(detail.data) : { subject: "request", text: error.message };
  return Response.json({ errors: { [subject]: [text] } }, { status: error.code === Code.InvalidArgument ? 422 : httpStatusOf(error) });
}

const newApp = () => new Hono<Env>().use(cors()).onError(errorResponse).notFound(() => errorResponse(notFound("path")));

/** It reads no token, so an expired one does not keep its user from logging in. */
export const entrance = newApp().route("/api/users", login);

export const api = newApp().use(readToken).route("/api/user", user).route("/api/profiles", profiles).route("/api", articles);
